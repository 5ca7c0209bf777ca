// Reconciler: makes one fleet's coordinator run what its resources say. It writes them as a fleet file and a cluster file, and
// starts or reloads the coordinator if either differs. Not thread-safe, except for coordinator().
//
// A reload applies everything or nothing, and a faulty resource must not block the others. So each Task is first read alone. If
// the reload fails all the same, the changed Tasks are halved until the culprits are found, and the others are applied.
// A resource whose spec cannot be applied keeps its last valid one, which a new leader finds in the resource (resource_marks.h).
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "control/coordinator/coordinator.h"
#include "control/operator/model_store.h"
#include "control/operator/pod_cluster.h"
#include "control/operator/resource_status.h"

namespace tideline::fleet_operator {

// Loads the models of a fleet and profiles them, as `fleet up` does. Called by many threads at once.
using FleetLoader = std::function<Result<fleet::CoordinatorSetup>(fleet::Fleet fleet, const CancelToken& cancel)>;

class Reconciler {
 public:
  struct Setup {
    std::string folder;        // for the generated files, and the profiles beside them
    std::string spool_folder;  // that no earlier leader has used
    std::string secrets;
    FleetLoader load;
    Transport& transport;
    ModelStore& models;
    std::shared_ptr<fleet::StateStore> state;
    fleet::Leadership leadership;
    CancelToken cancel;
  };
  explicit Reconciler(Setup setup);

  // `tasks`: those of this fleet. After a cancellation the outcome is meaningless.
  Outcome reconcile(const Json& fleet, std::vector<Object> tasks, const std::vector<Object>& pods);
  // For a deleted Fleet, repeatedly: removes all tasks, for which it needs no model. True when the nodes have ended their
  // streams.
  bool remove_tasks(const Json& fleet, const std::vector<Object>& pods);
  // Null while there is none.
  std::shared_ptr<fleet::Coordinator> coordinator() const;
  // Stops the coordinator; the next reconcile() starts another. `takes_down`: nodes stop reading their cameras too.
  void stop(bool takes_down);
  std::uint64_t reloads() const { return reloads_; }

 private:
  // A Task that the fleet file's reader accepts.
  struct Candidate {
    std::string name;
    std::string entry;
    std::string kind;  // equal for tasks that the same model, codec, sink or camera would make fail
    std::set<std::string> models;
    std::vector<std::string> members = {};  // its tasks in the fleet
    Object resource = nullptr;
  };
  using Candidates = std::vector<const Candidate*>;
  struct Site {
    const FleetSpec& spec;
    PodCluster cluster;
    std::map<std::string, std::string> models = {};   // entries of those that are ready
    std::map<std::string, std::string> missing = {};  // why the others are not
    std::set<std::string> resources = {};             // the names of all Tasks
    std::map<std::string, Candidate> fallbacks = {};  // the last valid specs of edited Tasks
    std::size_t attempts = 0;
  };
  struct Rejection {
    std::string entry;
    std::string reason;
    SteadyTime retry_at;
  };

  // Applies the previous leader's spec, so that a faulty edit is judged as that leader would. False while its models download.
  bool resume(const Json& fleet, const std::vector<Object>& tasks, const std::vector<Object>& pods, Outcome& outcome);
  Outcome reconcile_spec(const Json& fleet, const std::vector<Object>& tasks, const std::vector<Object>& pods);
  // The Task with its last valid spec; null if that is unknown, or the present one.
  Object last_valid(const Json& task) const;
  void find_fallbacks(Site& site, const std::vector<Object>& tasks, const std::vector<Candidate>& candidates) const;
  // An error: not even the tasks that ran before can be applied with this spec.
  Status reconcile_with(const FleetSpec& spec, const std::vector<Object>& tasks, const std::vector<Object>& pods,
                        Outcome& outcome);
  void find_models(Site& site, std::vector<ModelSpec>& used, Outcome& outcome) const;
  Result<Candidate> read_task(const Site& site, const Object& task) const;
  std::vector<Candidate> read_tasks(const Site& site, const std::vector<Object>& tasks, Outcome& outcome) const;
  Status converge(Site& site, const std::vector<Candidate>& candidates);
  void bisect(Site& site, Candidates& accepted, Candidates suspects, std::map<std::string, std::string>& faulty_kinds);
  Status apply(Site& site, Candidates tasks);
  bool is_applied(const Candidate& task) const;
  const Rejection* rejection_of(const Candidate& task) const;

  const Setup setup_;
  std::set<std::string> stored_tasks_;  // that had streams when the coordinator started
  std::atomic<std::uint64_t> reloads_ = 0;
  bool has_resumed_ = false;
  std::map<std::string, Object> valid_tasks_;  // by name, as they were last applied
  // Of what the coordinator runs:
  std::optional<FleetSpec> spec_;  // with the versions of the models that are in use
  Json nodes_ = Json::array();
  std::map<std::string, std::string> entries_;  // by task
  std::optional<Sha256> applied_;
  std::string unused_sink_;  // a note, or empty

  std::map<std::string, Rejection> rejected_;
  std::string rejected_under_;  // the settings and models of that time
  mutable std::mutex mutex_;
  std::shared_ptr<fleet::Coordinator> coordinator_;  // written with mutex_
};

}  // namespace tideline::fleet_operator
