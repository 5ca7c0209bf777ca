// TaskIo: where the frames of a fleet's tasks come from, and where their results go. It owns the feeds, the streams on nodes and
// the publisher. Only the coordinator's thread uses it, except where a function says otherwise.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "control/coordinator/fallback_plan.h"
#include "control/coordinator/observed/site_health.h"
#include "control/coordinator/site_streams.h"

namespace tideline::fleet {

struct ListedTask;

class TaskIo {
 public:
  using Accounts = std::function<std::map<std::string, SourceAccount>()>;

  TaskIo(const WantedFleet& wanted, const FleetCosts& costs, const SiteHealth& health, Transport& transport);

  // Opens the sinks. They call `accounts` on their own threads.
  Status open(const StoredFleet& stored, Accounts accounts);
  // Starts to fetch the results of nodes, also those of streams that no task runs any more.
  void begin_streams();
  // Follows WantedFleet::replace_files().
  void follow_edit(bool has_new_cluster);
  // Closes the sinks, and returns a summary line for each. Nodes stop their cameras only if the fleet `is_taken_down`.
  std::vector<std::string> close(bool is_taken_down);

  // Tells the HTTP listeners of the wanted tasks, and of those whose inputs are about to open. `models` are those of `coming`.
  void expect_posts(const std::vector<ListedTask>& coming, const HeldModels& models);
  // Gives the task its feed or its cameras.
  Status open_input(ManagedTask& task);
  // Starts the command of a sensor whose task is down, and may never have run.
  static void queue_readings(const ManagedTask& task);
  // Opens the feed that a task of an edited fleet would have, or returns null if it needs none in this process.
  Result<std::shared_ptr<FrameFeed>> prepare_input(const Fleet& fleet, const FleetTask& task, const HeldModel& model);
  // Stops reading for a task that has no place. Input that would otherwise be lost stays open.
  void pause_input(ManagedTask& task) const;
  // Ends the streams of the task's cameras for good.
  static void end_cameras(ManagedTask& task);
  // Closes the queues of tasks that are gone, and commits the others. The listeners then expect only the wanted tasks.
  void commit_inputs();
  // Returns the callbacks that count the task's requests and what they use of the site. They keep its model alive.
  RequestSink sink_of(const ManagedTask& task) const;

  const std::string& owner() const { return owner_; }
  TaskFeeds& feeds() { return feeds_; }
  // These four are thread-safe.
  EventPublisher& publisher() const { return *publisher_; }
  ClientPool& clients() { return clients_; }
  SiteStreams& streams() const { return *streams_; }
  UseTally& use() const { return *use_; }
  const std::shared_ptr<EventPublisher>& shared_publisher() const { return publisher_; }

 private:
  Result<std::shared_ptr<TaskCameras>> open_cameras(const ManagedTask& task);

  const WantedFleet& wanted_;
  const FleetCosts& costs_;
  const SiteHealth& health_;
  ClientPool clients_;
  std::string owner_;                     // identifies this fleet on the nodes
  std::vector<bool> is_model_unchanged_;  // by model, as in SiteStreams::Source
  TaskFeeds feeds_;
  std::shared_ptr<EventPublisher> publisher_;
  std::shared_ptr<UseTally> use_;
  std::unique_ptr<SiteStreams> streams_;
};

}  // namespace tideline::fleet
