// TaskRunner: one task that a coordinator runs: its sources, which send at the task's rate on the threads of a pool, and what
// becomes of the requests. A task whose nodes read their cameras themselves sends nothing from here. All but stop() and ways()
// waits for nodes, the destructor too.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "control/coordinator/task_cameras.h"
#include "control/coordinator/task_tally.h"
#include "control/tasks/task_source.h"

namespace tideline::fleet {

// Counts what becomes of a task's requests, and what they take of the site.
RequestSink sink_of(const FleetTask& task, std::shared_ptr<TaskTally> tally, std::shared_ptr<UseTally> use,
                    std::shared_ptr<const Cluster> cluster);

class TaskRunner {
 public:
  // What one source is to do.
  struct SourcePlan {
    Plan plan;
    NodeShares shares;
    bool operator==(const SourcePlan&) const = default;
  };
  struct Setup {
    FleetTask task;
    std::size_t number = 0;  // of the task: sources of a fleet do not start in step
    bool periodic = true;    // the fleet's arrivals
    const LoadedModel& loaded;
    const ModelInputs& inputs;
    std::shared_ptr<FrameFeed> feed;       // as TaskSource has it
    std::shared_ptr<TaskCameras> cameras;  // of a task whose nodes read them; null: it sends from here
    Transport& transport;
    ThreadPool& pool;
    std::shared_ptr<const Cluster> cluster;
    std::shared_ptr<TaskTally> tally;
    std::shared_ptr<UseTally> use;
  };
  // Deploys, and then sends. Everything that `setup` refers to must outlive it. kOverloaded when a node has no room, or the
  // system gives no thread.
  static Result<std::shared_ptr<TaskRunner>> start(Setup setup, std::vector<SourcePlan> ways, const CancelToken& cancel);
  ~TaskRunner();
  TaskRunner(const TaskRunner&) = delete;
  TaskRunner& operator=(const TaskRunner&) = delete;

  // Not while change() runs.
  const std::vector<SourcePlan>& ways() const { return ways_; }
  // Goes on under other plans over the same nodes, without a pause. Those that are the same are installed again when `anew`:
  // nodes have lost them.
  Status change(std::vector<SourcePlan> ways, bool anew, const CancelToken& cancel);
  // A node has answered that it knows nothing of the plan; once for each time.
  bool take_lost() { return lost_->exchange(false) || (setup_.cameras && setup_.cameras->take_lost()); }
  // What the model's gates have answered, all sources together.
  std::vector<GateCount> gates() const;
  // Sends nothing more. What is under way goes on, and is given up by the destructor.
  void stop();

 private:
  explicit TaskRunner(Setup setup);
  // Of one source, or the reason why it is not.
  Status deploy(std::size_t source, const SourcePlan& way, const CancelToken& cancel);
  RequestSink sink() const;

  const Setup setup_;
  std::vector<SourcePlan> ways_;
  std::vector<std::shared_ptr<TaskSource>> sources_;
  CancelToken stop_;
  const std::shared_ptr<std::atomic<bool>> lost_ = std::make_shared<std::atomic<bool>>(false);
  std::vector<std::shared_ptr<Pipeline>> streams_;
};

}  // namespace tideline::fleet
