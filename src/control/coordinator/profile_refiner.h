// ProfileRefiner: gets the profiles that a fleet has started without. A node with a short profile measures the full one, at its
// lowest priority. A node that was offline or failed is retried, and gives a short profile first. Thread-safe.
#pragma once

#include <chrono>
#include <cstddef>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "control/api/site_profiles.h"
#include "control/coordinator/held_model.h"
#include "core/base/backoff.h"
#include "core/base/cancel.h"
#include "core/platform/thread_pool.h"
#include "planning/fleet/fleet.h"
#include "planning/profile/profile.h"

namespace tideline::fleet {

// The nodes that lack the full profile of one model.
struct PendingProfiles {
  std::size_t model = 0;
  SiteProfileOptions options;
  std::vector<std::size_t> short_nodes = {};  // also those that have not confirmed their cached profile
  std::vector<std::size_t> missing_nodes = {};
  std::vector<std::size_t> needed_nodes = {};          // those of missing_nodes that are offline, and that a task needs
  std::map<std::size_t, Error> failures = {};          // of missing_nodes that have responded or have another version
  bool has_waiting_tasks = false;                      // A task cannot be planned without one of missing_nodes.
  std::shared_ptr<const LoadedModel> whole = nullptr;  // of a model that ends at an exit; null: loaded when needed
};

// The nodes whose profiles tasks are planned with.
struct ProfileNeeds {
  std::set<std::size_t> needed;  // by a task
  std::set<std::size_t> others;  // on the tasks' other paths
  std::set<std::string> codecs;  // that the tasks send in

  void add(const Fleet& fleet, const FleetTask& task);
};

// Whether the node is a gateway or server that the task may use.
bool is_on_a_path(const Fleet& site, const FleetTask& task, std::size_t node);
// Adds the node to `task.avoided`, unless the task cannot do without it. Returns whether it has.
bool avoid_node(const Fleet& fleet, FleetTask& task, std::size_t node);

// How long the start waits for the model to reach each server. Servers that a task cannot run without are not listed, nor those
// on their gateway's host.
std::map<std::size_t, Millis> upload_times_max(const Fleet& fleet, std::size_t model, Bytes bytes);

class ProfileRefiner {
 public:
  // Called on a thread of the refiner.
  using OnProfile = std::function<void(std::size_t model, std::size_t node, Profile profile)>;

  // `fleet`, `models` and `transport` must outlive it.
  ProfileRefiner(const Fleet& fleet, const HeldModels& models, std::vector<PendingProfiles> pending, Transport& transport,
                 OnProfile on_profile);
  ~ProfileRefiner() { stop_.cancel(); }
  ProfileRefiner(const ProfileRefiner&) = delete;
  ProfileRefiner& operator=(const ProfileRefiner&) = delete;

  // Returns at once. False if the system gives no thread; it can then be called again.
  bool start();
  // No failed measurement is retried on this node, since that may need an upload. An empty value ends the hold.
  void hold(std::optional<std::size_t> node);
  // Why the last attempt at a missing profile failed, unless the node was offline.
  std::optional<Error> failure_of(std::size_t model, std::size_t node) const;

 private:
  enum class Stage : std::uint8_t { kMissing, kShort };
  // Of a node that was too busy or has failed. Each attempt may send it the model.
  struct Pause {
    SteadyTime until{};
    Backoff backoff{std::chrono::seconds(5), std::chrono::minutes(10)};
  };
  using Pauses = std::map<std::pair<std::size_t, std::size_t>, Pause>;  // by model and node
  // Each stage has a thread, so that a node that returns does not wait for the full measurements of others.
  void work(Stage stage);
  void measure(PendingProfiles& pending, Stage stage, Pauses& pauses);
  Result<std::vector<SiteProfile>> ask(PendingProfiles& pending, const std::vector<std::size_t>& nodes, Stage stage);
  bool has_work(Stage stage) const;

  const Fleet& fleet_;
  const HeldModels& models_;
  Transport& transport_;
  const OnProfile on_profile_;
  CancelToken stop_;
  std::size_t threads_ = 0;  // of the caller of start()
  mutable std::mutex mutex_;
  std::vector<PendingProfiles> pending_;                           // its lists and `whole` are guarded by mutex_
  std::map<std::pair<std::size_t, std::size_t>, Error> failures_;  // by model and node; guarded by mutex_
  std::optional<std::size_t> held_;                                // guarded by mutex_
  ThreadPool pool_;                                                // last, so that it ends first
};

}  // namespace tideline::fleet
