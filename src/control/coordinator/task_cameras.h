// TaskCameras: the cameras of a task that are not read here: what they are to do, and what has become of their pictures.
// Thread-safe.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "control/coordinator/fallback_plan.h"
#include "control/coordinator/held_model.h"
#include "net/client/client.h"
#include "planning/plan/plan.h"
#include "runtime/gating/gate_counts.h"
#include "runtime/pipeline/frame_feed.h"

namespace tideline::fleet {

// What the plan gives one source.
struct CameraRoutes {
  Plan plan;
  NodeShares shares = {};
  double rate_share = 1;  // of the task's rate, that is guaranteed. Groups are always read at their full rate
  std::optional<dispatch::Contract> contract = {};  // nothing: the nodes' reservations alone decide, as in a trial
  dispatch::RouteTerms terms = {};
  bool is_own_gateway = false;          // the source is
  std::optional<Standby> standby = {};  // the gateway alone, or the route to a server that the plan has left
  // Of a task with `max_loss`:
  std::shared_ptr<LossCheck> loss_check = nullptr;
  FittedVariants fitted = {};
};

class TaskCameras {
 public:
  virtual ~TaskCameras() = default;
  // The frames of one source take these routes from now on.
  virtual Status deploy(std::size_t source, const CameraRoutes& routes, const Cluster& cluster, const CancelToken& cancel) = 0;
  // Whether a node has a second route, on which its dispatcher bridges a fault of the first.
  virtual bool has_standby() const { return false; }
  // The cameras are left alone until the next deploy(); what they have answered still counts.
  virtual void rest() = 0;
  // ... and it does not any more.
  virtual void end() = 0;
  // A node has lost what was installed; once for each time.
  virtual bool take_lost() = 0;
  // Whether it has orders of its LossCheck, or uploaded cuts, that only another deploy() brings to the node.
  virtual bool has_new_orders() const { return false; }
  // Whether nodes read and answer them also when nobody here is left.
  virtual bool go_on_alone() const = 0;
  virtual FrameCounts counts() const = 0;
  // What the model's gates have answered, by position in its gates; empty: it has none.
  virtual std::vector<GateCount> gates() const = 0;
  // Settings of the task that are not in effect, with the reason; one line each.
  virtual std::vector<std::string> notes() const { return {}; }
};

}  // namespace tideline::fleet
