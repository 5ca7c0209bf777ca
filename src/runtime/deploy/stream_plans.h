// StreamPlans: what a node has installed for one stream. Copies share it.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "runtime/deploy/stream_plan.h"
#include "runtime/events/hosted_dispatch.h"
#include "runtime/executors/executor.h"

namespace tideline {
class DividedExecutor;
}

namespace tideline::streams {

class StreamRoutes;

struct StreamPlans {
  std::shared_ptr<StreamPlan> first = {};       // null: none is installed
  std::shared_ptr<StreamRoutes> routes = {};    // null: the stream has neither terms for the dispatcher nor a fall-back plan
  std::shared_ptr<DividedExecutor> tiles = {};  // null: there are none; otherwise `first` has only the blocks before them
  std::shared_ptr<Executor> two_party = {};     // of a private task, whose `first` computes nothing
  // Null if none is installed. Its pending requests keep the plans.
  std::shared_ptr<Executor> executor() const;
  // A node that the stream can do without needs its segments pushed again.
  bool lacks_segment() const;
  bool is_on_fallback() const;
  bool lacks_fallback() const;

  struct Caller {
    Transport& transport;
    std::string node;
    Address address;
    std::string owner;          // as StreamPlan takes it
    std::uint64_t account = 0;  // as in TaskAccount
  };
  // What must be installed for a change to succeed.
  enum class Start : std::uint8_t { kFirstPlan, kAnyPlan };
  // Installs the request's plans, within the present sessions where that is possible. REQUIRES: a fall-back plan has `terms`.
  Result<StreamPlans> successors(const wire::StartStream& request, const Caller& caller,
                                 const std::optional<HostedDispatch>& terms, Start start, const CancelToken& stop) const;
};

// The terms that follow from a request whose coordinator has sent none, as 1.0.0 does. Nothing without a fall-back plan.
// `workers`: of this node.
std::optional<HostedDispatch> implied_dispatch(const wire::StartStream& request, const std::string& node, int workers);

}  // namespace tideline::streams
