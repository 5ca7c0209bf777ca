// ModelRoute: where and how the requests of a model run. A value; what it points to must outlive the host.
#pragma once

#include <memory>
#include <variant>

#include "models/engine/devices.h"
#include "net/client/client.h"
#include "planning/choose/plan_answer.h"

namespace tideline {

struct GroupChoice;
struct GroupModel;
struct LoadedModel;
struct PrivateRun;

// The whole model in this process. REQUIRES: it has no exit gates or feature caches, which need a node.
struct LocalRoute {
  EngineChoice engine = {};
  std::string variant = {};  // of model.yaml; empty: the full model
};

// One plan, with cuts or tiles, and what it has reserved of its nodes.
struct PlanRoute {
  Plan plan;
  NodeShares shares = {};
  std::optional<Plan> stands_in_for = {};  // of a standby: the task's first plan
  // The plan's variant, if the host's model does not have it. Needed only while the route is deployed.
  const LoadedModel* variant = nullptr;
};

// Begins with the chosen plan, moves the split when nodes or links change, and retries failed requests on another plan.
struct AdaptiveRoute {
  const PlanAnswer* chosen = nullptr;
  Millis switch_interval{0};
  double rate_per_s = 0;                 // that plans should keep up with; 0: unknown
  std::vector<std::string> codecs = {};  // of --codec
  bool may_drop = false;                 // with a limit on the latency, as in dispatch::Contract
};

// The chosen plan while it works, and otherwise the whole model on the source.
struct FailOverRoute {
  const PlanAnswer* chosen = nullptr;
  Millis switch_interval{0};
};

// Each request takes the most accurate exit that is predicted to meet the deadline.
struct DeadlineRoute {
  const PlanAnswer* chosen = nullptr;
  Millis deadline{0};
  std::vector<std::string> codecs = {};
};

// Two-party inference with this process as the device.
struct PrivateRoute {
  std::shared_ptr<const PrivateRun> run;
};

// Several devices that see one scene. The host's model is the part behind them.
struct GroupRoute {
  const GroupModel* model = nullptr;
  const GroupChoice* choice = nullptr;
};

using ModelRoute = std::variant<LocalRoute, PlanRoute, AdaptiveRoute, FailOverRoute, DeadlineRoute, PrivateRoute, GroupRoute>;

}  // namespace tideline
