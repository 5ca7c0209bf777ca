// Operator: runs the Fleet and Task resources of one namespace, together with any number of other operators
// (docs/internals/operator.md). Thread-safe.
//
//   TIDELINE_TRY(const auto running, Operator::start(std::move(settings), *client, *transport));
//   running->run(interrupted);
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "control/operator/fleet_worker.h"
#include "core/platform/thread_pool.h"

namespace tideline::fleet_operator {

class Operator {
 public:
  // Begins to list the resources. An unreachable server is no error. `client` and `transport` must outlive it.
  static Result<std::unique_ptr<Operator>> start(OperatorSettings settings, kube::Client& client, Transport& transport);
  ~Operator();
  Operator(const Operator&) = delete;
  Operator& operator=(const Operator&) = delete;

  // Once. When it is cancelled it hands all fleets over, and returns.
  void run(const CancelToken& cancel);
  // Nothing: it could lead every fleet at once.
  std::optional<std::string> why_not_ready() const;
  void add_metrics(metrics::Exposition& out) const;

 private:
  Operator(OperatorSettings settings, kube::Client& client, Transport& transport);
  // All first lists are complete. No fleet is led before: a missing Task would count as deleted.
  bool is_synced() const;
  // Empty: all.
  void wake(const std::string& fleet);
  void on_spec_change(const Object& before, const Object& after, bool is_task);
  std::chrono::milliseconds hesitation() const;
  void update_workers();
  void end_worker(std::unique_ptr<FleetWorker> worker, bool is_deleted);
  // Of the resources that no worker is responsible for.
  Status write_statuses(const CancelToken& cancel);

  const OperatorSettings settings_;
  const ApiPaths paths_;
  kube::Client& client_;
  Transport& transport_;
  StatusWriter fleet_statuses_, task_statuses_;
  std::mutex turn_;
  std::atomic<int> fleets_led_ = 0;
  struct Worker {
    std::string uid;
    std::unique_ptr<FleetWorker> worker;
  };
  mutable std::mutex mutex_;
  std::map<std::string, Worker> workers_;  // by fleet; guarded by mutex_
  // These call wake() from their threads, so they come after what it uses.
  ModelStore models_;
  kube::Informer fleets_, tasks_, pods_, leases_;
  ThreadPool ending_workers_;
};

}  // namespace tideline::fleet_operator
