// HostedTask: a planned Task on its nodes, with its second model. A resource; thread-safe.
#pragma once

#include <algorithm>
#include <memory>
#include <vector>

#include "control/api/embedded_node.h"
#include "control/api/task.h"
#include "core/base/limits.h"
#include "runtime/deploy/task_host.h"

namespace tideline {

struct Hosting {
  Cluster nodes;                      // the task's cluster with the addresses to use
  const PlanAnswer* fixed = nullptr;  // runs instead of the task's own plan, without re-planning
  bool fetches = true;                // results that another node keeps
  bool shapes_links = false;          // emulates the links of this process in private inference
  TileSharing tile_sharing = {};
  std::shared_ptr<LossCheck> loss_check = nullptr;
  // What a later plan of a running task takes over, so that no file is read again. Null: the task's own.
  std::shared_ptr<SourceGates> source_gates = nullptr;
  const Task* with_second_of = nullptr;
};

// A longer time means for ever.
inline Nanos bounded_timeout(Millis time) {
  return std::chrono::duration_cast<Nanos>(std::min<Millis>(time, limits::kRequestDeadlineMax));
}

class HostedTask {
 public:
  // `task` must outlive it.
  static Result<std::unique_ptr<HostedTask>> open(const Task& task, const Hosting& hosting, const Control& control);

  // Must not outlive this.
  const std::shared_ptr<Executor>& executor() const { return executor_; }
  // Of the first model.
  ModelExecutor& model() const { return *first_->model(); }
  const DeployReport& deployed() const { return deployed_; }
  Transport& transport() const { return *transport_; }

 private:
  Result<ModelRoute> route_of(const Task& task, const Hosting& hosting);
  Result<DeployReport> deploy(const Task& task, const Hosting& hosting, const TaskHostOptions& options, const Control& control,
                              std::unique_ptr<TaskHost>& host);
  Result<cascade::Cascade> host_second(const Task& first, const Cluster& nodes, const Control& control);

  // Each uses those above it. The pool has the crops in flight.
  std::unique_ptr<Transport> transport_;
  std::vector<std::unique_ptr<Transport>> shaped_;
  std::vector<std::unique_ptr<EmbeddedNode>> embedded_;
  std::unique_ptr<TaskHost> first_, second_;
  ThreadPool pool_;
  std::shared_ptr<Executor> executor_;
  DeployReport deployed_;
};

}  // namespace tideline
