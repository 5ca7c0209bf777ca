// TaskHost: builds the executors of one task, always in this order: second model, state, switching, replicas, gates, route.
//
// Thread-safe; one apply() or abort() at a time, also while requests are running.
//
//   TaskHost host(loaded, transport, {});
//   TIDELINE_TRY(const DeployReport report, host.apply({PlanRoute{plan}}, cluster, control));
//   TIDELINE_TRY(const InferResponse response, host.open_stream()->run(request));
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "runtime/cascade/cascade.h"
#include "runtime/deploy/model_executor.h"
#include "runtime/executors/stateful_executor.h"

namespace tideline {

struct TaskHostOptions {
  ModelExecutorOptions model = {};
  bool keeps_state = true;  // false: the state is an ordinary input and output, which each client carries
  // For an owner that calls apply() more than once. With `retries`, a request whose route fails waits for the next call.
  std::optional<adapt::SwitchingOptions> switching = {};
  // Runs on each route before requests do, so that connections are made and engines are warm.
  std::optional<InferRequest> warm_up = {};
};

// The front of every task's chain, in this process or on a node: second model, then state. `signature`: of the first model.
std::shared_ptr<Executor> stream_over(std::shared_ptr<Executor> routes, std::vector<StateSlot> state,
                                      const ModelSignature& signature, std::optional<cascade::Cascade> second,
                                      std::shared_ptr<RecurrentStates> states);

class TaskHost {
 public:
  // `loaded` and `transport` must outlive it and its streams.
  TaskHost(const LoadedModel& loaded, Transport& transport, TaskHostOptions options);

  // Make before break: installs a route for each replica, and only then sends requests by them. Those in flight end on the
  // previous ones. After kOverloaded the previous routes are removed, to free their shares. `cluster` has the addresses to use.
  Result<DeployReport> apply(const std::vector<ModelRoute>& routes, const Cluster& cluster, const Control& control);
  // The routes are down: their requests are retried on their standbys, or after the next apply().
  void abort();

  // For requests that share one recurrent state. `second` runs on the boxes of each result. REQUIRES: apply().
  std::shared_ptr<Executor> open_stream(std::optional<cascade::Cascade> second = {},
                                        std::shared_ptr<RecurrentStates> states = nullptr) const;
  // This task as the second model of another. REQUIRES: apply().
  cascade::SecondModel as_second() const;

  // The first replica. REQUIRES: it has a route.
  std::shared_ptr<ModelExecutor> model() const;
  // REQUIRES: TaskHostOptions::switching.
  const adapt::SwitchingExecutor& switching() const { return *switching_; }
  // A route or a standby has failed, and needs apply(). REQUIRES: the same.
  bool has_lost_route() const;
  bool takes_pixels() const;
  // What the gates have done on all routes so far, by position in loaded.gates.
  std::vector<GateCount> gates() const;
  std::vector<std::string> notes() const;

 private:
  using Replicas = std::vector<std::shared_ptr<ModelExecutor>>;
  Status warm_up(ModelExecutor& replica, const ModelRoute& route, const CancelToken& cancel) const;
  std::vector<std::shared_ptr<adapt::SwitchingExecutor>> hedged() const;
  // Requests no longer take the present routes.
  std::shared_ptr<const adapt::Route> retire();
  // Replaces the replicas, and keeps their counts.
  void adopt(Replicas replicas);

  const LoadedModel& loaded_;
  Transport& transport_;
  const TaskHostOptions options_;
  const std::shared_ptr<adapt::SwitchingExecutor> switching_;  // null: the routes never change
  // Of the thread in apply().
  std::shared_ptr<const adapt::Route> installed_;
  std::vector<ModelRoute> routes_;
  bool is_on_standby_ = false;
  bool has_given_way_ = false;  // requests are waiting for the next routes, which therefore get no warm-up
  CancelToken abort_draining_;  // of the previous routes, which may still have requests
  adapt::InstallId installations_ = 0;
  mutable Mutex mutex_;
  Replicas replicas_ TIDELINE_GUARDED_BY(mutex_);
  std::vector<GateCount> earlier_gates_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline
