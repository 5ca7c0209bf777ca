// TaskRunner: one task that a coordinator runs: its sources, which send at the task's rate on the threads of a pool, and what
// becomes of the requests. A task whose nodes read their cameras themselves sends nothing from here. deploy(), change() and
// the destructor wait for nodes.
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "control/coordinator/fleet_term.h"
#include "control/coordinator/held_model.h"
#include "control/coordinator/task_cameras.h"
#include "control/tasks/task_source.h"

namespace tideline::fleet {

class TaskRunner {
 public:
  // Nodes. The source may be its own gateway, and the gateway its own server.
  struct Path {
    std::size_t source = 0, gateway = 0, server = 0;
    std::vector<std::size_t> nodes() const {
      return server == gateway ? std::vector{source, gateway} : std::vector{source, gateway, server};
    }
  };
  // What one source is to do on one of its routes. Its standbys come after its planned routes.
  struct SourcePlan {
    Plan plan;
    NodeShares shares;
    std::size_t source = 0;  // position in FleetTask::sources
    Path path = {};          // not of tiles
    dispatch::RouteTerms terms = {};
    // These two are equal for the routes of a source:
    double rate_share = 1;  // of the task's rate, that the plan guarantees
    dispatch::Contract contract = {};

    bool is_offloaded() const { return path.server != path.gateway; }
    // A new profile is no reason to deploy again.
    bool operator==(const SourcePlan& other) const;
  };
  struct Setup {
    FleetTask task;
    bool with_shares = true;  // false: the nodes enforce no reservation
    bool fails_over = true;   // as TaskSource has it
    const LoadedModel& loaded;
    const ModelInputs& inputs;
    std::shared_ptr<FrameFeed> feed;       // as TaskSource has it
    std::shared_ptr<TaskCameras> cameras;  // of a task whose nodes read them; null: it sends from here
    Transport& transport;
    ThreadPool& pool;
    RequestSink sink;
    std::shared_ptr<CropFeed> crops = nullptr;        // as TaskSource has it
    std::shared_ptr<TilePool> tile_pool = nullptr;    // the same
    std::shared_ptr<LossCheck> loss_check = nullptr;  // of a task with `max_loss`
    std::uint64_t fleet = 0;                          // as in wire::Urgency
    std::shared_ptr<FleetTerm> term = nullptr;        // fences changes of its reservations; may be null
  };
  struct Change {
    std::vector<SourcePlan> ways;
    std::shared_ptr<const Cluster> cluster;
    FittedVariants fitted = {};
    bool is_lost = false;  // nodes have lost the plans: unchanged ones are installed again too
    // Of the present routes, only those with these plans work: the requests of the others are retried. Nothing: all work.
    std::optional<std::vector<Plan>> working = {};
  };
  // Everything that `setup` refers to must outlive it. kOverloaded when a node has no capacity. Nodes read their cameras from now
  // on; sources in this process wait for start().
  static Result<std::shared_ptr<TaskRunner>> deploy(Setup setup, const Change& first, const CancelToken& cancel);
  ~TaskRunner();
  TaskRunner(const TaskRunner&) = delete;
  TaskRunner& operator=(const TaskRunner&) = delete;

  // Once. `timing` is that of the task's first source. kOverloaded when no thread can be started.
  Status start(SteadyTime at, const SourceTiming& timing);
  // Before start(): skips the camera's present frame, which the task's previous runner may have sent.
  void skip_frame() const;
  bool is_started() const { return is_started_; }
  // Whether nodes book the edited task in the same accounts.
  bool has_accounts_of(const FleetTask& edited) const;
  // Whether a source in this process has frames or results left.
  bool is_sending() const;
  // Not while change() runs.
  const std::vector<SourcePlan>& ways() const { return ways_; }
  // Goes on under other plans, on any nodes, without a pause. After an error it may be called again; requests may be waiting for
  // that.
  Status change(Change next, const CancelToken& cancel);
  // A route has failed, or a node has answered that it knows nothing of the plan.
  bool take_lost();
  // Retries and hedges of the sources in this process.
  dispatch::DispatchExecutor::Traffic traffic() const;
  // What the model's gates have answered, all sources together.
  std::vector<GateCount> gates() const;
  // Settings that are not in effect, and why; each once.
  std::vector<std::string> notes() const;
  // Nothing: the task has no `work_stealing`.
  std::optional<StealCounts> steal_counts() const;
  // Sends nothing more. What is under way goes on, and is given up by the destructor.
  void stop();
  // stop(), and waits for the requests in flight, at most for their timeout.
  void drain();

 private:
  TaskRunner(Setup setup, const Cluster& cluster);
  Status deploy_source(std::size_t source, const std::vector<SourcePlan>& ways, const Change& change, const CancelToken& cancel);

  const Setup setup_;
  std::vector<SourcePlan> ways_;
  std::vector<std::shared_ptr<TaskSource>> sources_;
  CancelToken stop_;
  std::vector<std::shared_ptr<Pipeline>> streams_;
  bool is_started_ = false;
};

}  // namespace tideline::fleet
