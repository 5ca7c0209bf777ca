// How an edited fleet relates to the one that ran before: its node indices, its tasks, and what has changed. Pure functions.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "control/coordinator/store.h"
#include "planning/fleet/fleet.h"

namespace tideline::fleet {

// Running tasks and streams refer to nodes by index. So each node of `running` keeps its index, and new nodes follow. A removed
// node leaves a placeholder without address and links, which no file can name. Call it before the profiles are loaded.
Fleet with_node_indices_of(const Cluster& running, Fleet edited);
bool is_removed_node(const Node& node);

// The number of models if none has that name.
std::size_t model_index(const Fleet& fleet, const std::string& name);
std::shared_ptr<const Fleet> without_tasks(Fleet fleet);

struct ListedTask {
  FleetTask task;                      // only its name if it is unfit
  std::string spec = {};               // as in the store
  const StoredTask* stored = nullptr;  // null: it is new
  bool is_removed = false;             // by `fleet remove`
  std::string unfit = {};              // why a submitted task cannot run in this fleet
};
// The tasks of the file, then the submitted ones. What `fleet remove` and `fleet submit` did to a name of the file holds as long
// as the file is the same. The result points into `stored`.
std::vector<ListedTask> list_tasks(const Fleet& fleet, const std::string& file_sha256, const StoredFleet& stored);
Status check_task_count(const std::vector<ListedTask>& tasks);

// Whether requests between these nodes need other connections, or reach other engines.
bool needs_new_connections(const Cluster& before, const Cluster& after, const std::vector<std::size_t>& nodes);

// What a reload has done, by name.
class SiteChanges {
 public:
  enum class Kind : std::uint8_t { kTasks, kModels, kSinks, kNodes, kLinks, kSettings };
  enum class Fate : std::uint8_t { kAdded, kChanged, kRemoved, kKept };
  void add(Kind kind, Fate fate, std::string name) { names_[{fate, kind}].push_back(std::move(name)); }
  void add_restarted(std::string task) { restarted_.push_back(std::move(task)); }
  // Of sinks, nodes, links and settings.
  void add_site(const Fleet& before, const Fleet& after);
  // {"added": {"tasks": [..], "models": [..], ..}, "changed": .., "removed": .., "kept": .., "restarted": [..]}
  nlohmann::json json() const;

 private:
  template <class T>
  void compare(Kind kind, const std::map<std::string, T>& before, const std::map<std::string, T>& after);

  std::map<std::pair<Fate, Kind>, std::vector<std::string>> names_;
  std::vector<std::string> restarted_;
};
// SiteChanges::json() as lines for people: "added tasks: door, yard".
std::vector<std::string> change_lines(const nlohmann::json& changes);

}  // namespace tideline::fleet
