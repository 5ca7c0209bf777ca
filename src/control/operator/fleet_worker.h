// FleetWorker: one Fleet in one operator. It competes for the fleet's Lease. Without it, it only downloads the models, to be
// ready; with it, it runs the coordinator, and writes the state and the statuses. Thread-safe.
//
// It has three threads, so that none of these waits for another: the election, loading and reloading, and the other writes.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "control/operator/api_state.h"
#include "control/operator/reconciler.h"
#include "control/operator/status_writer.h"
#include "net/kube/election.h"
#include "net/kube/informer.h"
#include "net/metrics/exposition.h"

namespace tideline::fleet_operator {

struct OperatorSettings {
  std::string name_space;
  std::string identity;
  std::string cache;         // an absolute path, as `secrets`
  std::string secrets = {};  // empty: there are none
  std::chrono::seconds lease_duration{8};
  Bytes model_bytes_max = 2'000'000'000;
  FleetLoader load;
};

class FleetWorker {
 public:
  // What the workers of an operator share. All of it must outlive them.
  struct Shared {
    const OperatorSettings& settings;
    const ApiPaths& paths;
    kube::Client& client;
    Transport& transport;
    ModelStore& models;
    const kube::Informer &fleets, &tasks, &pods, &leases;
    std::function<std::chrono::milliseconds()> hesitation;  // as kube::Election has these two
    std::mutex& turn;
    std::atomic<int>& fleets_led;
  };

  // Throws std::system_error when the system has no thread.
  FleetWorker(const Shared& shared, const Json& fleet);
  // Stops the coordinator, stores the state and frees the Lease.
  ~FleetWorker();
  FleetWorker(const FleetWorker&) = delete;
  FleetWorker& operator=(const FleetWorker&) = delete;

  // Something that the fleet depends on has changed. A burst of calls causes one reload.
  void wake();
  // Begins what the destructor waits for. `is_deleted`: nodes stop reading the fleet's cameras.
  void stop(bool is_deleted);
  // It has the models that the fleet runs.
  bool can_lead() const { return can_lead_; }
  void add_metrics(metrics::Exposition& out) const;

 private:
  // The time in which this process leads the fleet with one term.
  struct Tenure {
    std::uint64_t term = 0;
    CancelToken cancel;
    std::shared_ptr<ApiState> state;
    std::shared_ptr<Reconciler> reconciler;
  };
  void run();
  void on_term(std::uint64_t term);
  // Waits for a moment. True if there are changes, and their burst is over.
  bool wait_for_changes();
  // Starts the downloads that are due, and updates can_lead().
  void fetch_models();
  Status lead(Tenure tenure);
  void supervise(const Tenure& tenure);
  // Ends the streams of a deleted Fleet, and then lets the deletion complete.
  void finalize(const Tenure& tenure);
  // The finalizer and the last valid specs. `outcome` is null before the first one.
  Status write_marks(const Tenure& tenure, const Outcome* outcome);
  void report(const Tenure& tenure);
  Status write_statuses(const Tenure& tenure, const Outcome* outcome, StatusWriter& fleets, StatusWriter& tasks,
                        const Status& marked);
  // Null once it is deleted.
  Object present_fleet() const;
  std::vector<Object> present_tasks() const;
  void note(LogLevel level, std::string_view message) const;

  const Shared shared_;
  const std::string name_, uid_, folder_;
  const Json metadata_;  // of its Lease and its ConfigMap
  std::atomic<bool> can_lead_ = false;
  LogLimit missing_models_;
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::condition_variable changed_;
  std::optional<SteadyTime> first_change_;
  SteadyTime last_change_{};
  bool is_stopping_ = false;
  bool is_deleted_ = false;
  std::uint64_t term_ = 0;
  CancelToken term_ends_;
  std::shared_ptr<Reconciler> reconciler_;  // null unless it leads
  std::shared_ptr<const Outcome> outcome_;

  std::unique_ptr<kube::Election> election_;
  std::thread thread_;
};

}  // namespace tideline::fleet_operator
