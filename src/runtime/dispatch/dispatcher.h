// Dispatcher: decides for each frame on which route it runs and when, whether it is repeated on another, or dropped
// (docs/internals/dispatch.md). A state machine without clock, thread or socket: DispatchExecutor runs it on real nodes, and the
// simulations on a virtual clock. Not thread-safe.
//
//   const TaskId task = dispatcher.add_task();
//   dispatcher.offer(task, contract, routes);
//   const FrameId frame = dispatcher.submit(now, task, {.arrived = now});
//   for (const Action& action : dispatcher.step(now)) perform(action);   // after every event, and at next_check()
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "runtime/dispatch/contract.h"
#include "runtime/dispatch/lanes.h"
#include "runtime/dispatch/loss_account.h"
#include "runtime/dispatch/route_state.h"

namespace tideline::dispatch {

using TaskId = std::uint64_t;
// Later frames have higher ids.
using FrameId = std::uint64_t;

struct Submission {
  Millis arrived{0};
  // From then on a frame that may not be dropped no longer waits for room.
  Millis forced_at = Millis::max();
  // A piece of video, which needs its predecessors: it starts at once on the first route, and is never repeated, and only a node
  // drops it.
  bool is_ordered = false;
  // The other routes are standbys for this frame.
  std::optional<RouteId> preferred = {};
  // The next frame shows the same scene. Windows of readings or sound do not replace each other.
  bool is_replaceable = false;
  Millis timeout_at = Millis::max();
};

struct Action {
  enum class Kind : std::uint8_t {
    kStart,
    kCancel,  // the attempt, whose end must still be reported
    kDrop,    // the frame, which the dispatcher has forgotten
  };
  Kind kind = Kind::kStart;
  TaskId task = 0;
  FrameId frame = 0;
  AttemptId attempt = 0;
  RouteId route = 0;
  bool is_guaranteed = false;  // the frame is within its task's guarantee
  bool is_standby = false;     // the node should run it only on idle workers
  bool is_hedge = false;       // another attempt of the frame is running
  bool is_congested = false;   // video of any task has lately waited for its link
  std::uint8_t quantiser = 0;  // of a lowered frame of video; 0: the planned quality
  std::uint32_t cut = 0;       // the CutTerms::blocks of another cut than the planned one, or 0
};

struct Ending {
  enum class Kind : std::uint8_t {
    kResult,    // the first one completes its frame
    kShortCut,  // the same, from an early exit or a cache, which says nothing about the route
    kTimeout,
    kWithdrawn,  // by its owner, so its route counts as not tried
    kFailure,    // also a refusal or a cancellation
    kDropped,    // by a node's queue
  };
  Kind kind = Kind::kResult;
  std::optional<Millis> engine_time = {};  // as the node reports it
  std::optional<CutTimes> cut_times = {};  // of a result, if its route has other cuts
  bool was_shed = false;                   // of a timeout: a node's queue has given it up
};

// Takes a line for each call that changes a dispatcher (record.h), and for each decision with its reason.
using Recorder = std::function<void(const std::string& line)>;

class Dispatcher {
 public:
  Dispatcher() = default;
  explicit Dispatcher(Recorder recorder) : recorder_(std::move(recorder)) {}

  TaskId add_task();
  // Its attempts must still end.
  void remove_task(TaskId task);
  // Replaces the task's contract and routes, in the order of preference. What is known of a route stays with its id.
  void offer(TaskId task, const Contract& contract, const std::vector<RouteOffer>& routes);
  // While a link is held, the routes over it count as not offered. Attempts that have started go on.
  void hold(const std::string& link, bool is_held);

  // The other cuts of a route that should be installed, by CutTerms::blocks. They may change when one of its attempts starts.
  std::vector<std::uint32_t> wanted_cuts(TaskId task, RouteId route) const;
  // A wanted cut is installed, or has failed.
  void set_cut_ready(Millis now, TaskId task, RouteId route, std::uint32_t blocks, bool is_ready);

  FrameId submit(Millis now, TaskId task, const Submission& submission);
  // Without a result, a frame that has no other attempt waits for a route that it has not tried, unless it is withdrawn. One that
  // has timed out and may not be dropped starts again without waiting for room, and without a link if it can.
  void end(Millis now, AttemptId attempt, const Ending& ending);
  // The frame is no longer wanted, and all its attempts are cancelled. Does nothing if it is complete.
  void withdraw(TaskId task, FrameId frame);

  std::vector<Action> step(Millis now);
  // When step() may decide something about the frame although nothing has happened.
  Millis next_check(Millis now, TaskId task, FrameId frame) const;

 private:
  struct Frame {
    Submission submission;
    Millis entered{0};
    Millis due = Millis::max();
    std::vector<AttemptId> attempts = {};  // that are running
    std::vector<RouteId> tried = {};
    Millis overdue_at = Millis::max();  // of its latest attempt
    bool has_started = false;
    bool is_guaranteed = false;  // when it first started
    bool has_timed_out = false;
    bool is_waiting() const { return attempts.empty(); }
  };
  struct Task {
    Contract contract = {};
    std::vector<RouteOffer> offered = {};
    std::vector<RouteState> routes = {};  // those of them that are not held
    std::map<FrameId, Frame> frames = {};
    std::size_t waiting = 0;
    FrameId newest = 0;
    FrameId newest_complete = 0;
    Millis started_at = Millis::min();  // its latest frame
    Millis owed_since = Millis::max();  // by how much replaced frames have put it behind its guarantee
    TokenBucket guarantee = {};
    RecentCount served = {};
    LossAccount account = {};
    bool may_drop() const { return contract.may_drop && contract.deadline; }
  };
  struct Attempt {
    TaskId task = 0;
    FrameId frame = 0;
    RouteId route = 0;
    Millis began{0};
    Millis due{0};
    Millis deadline{0};  // its task's
    EngineLane* engine = nullptr;
    LinkLane* link = nullptr;
    bool was_alone = false;
    std::optional<CutLadder::Choice> cut = {};
  };
  // A frame that could start now.
  struct Candidate;
  class Selection;

  void set_routes(TaskId task, const Contract& contract, const std::vector<RouteOffer>& routes);
  // Records a decision, with the state of each route of the task.
  void explain(Millis now, const Task& task, FrameId frame, const std::string& decision);
  void drop(Millis now, TaskId id, Task& task, FrameId frame, bool is_guaranteed, const char* decision);
  void drop_stale(Millis now, TaskId id, Task& task);
  // Of a task that cannot keep up, only the newest frame waits.
  void drop_replaced(Millis now, TaskId id, Task& task);
  std::optional<Candidate> choose(Millis now);
  void start(Millis now, const Candidate& chosen);
  static void restart(Millis now, const Task& task, const RouteState& tried, Frame& frame);
  // Takes its loss from the task's account. 0: the planned quality.
  static std::uint8_t lowered_quantiser(Millis now, Task& task, const Frame& frame, const RouteState& route);
  // Returns whether there is one.
  static bool note_full_links(Millis now, Task& task);
  // Forgets the frame. Attempts on links go on if `keeps_links`: their bytes are in flight anyway, and measure the link.
  void remove(TaskId id, Task& task, FrameId frame, bool keeps_links);
  void note_shortfall(Millis now, const Task& task);
  bool has_shortfall(Millis now, const Task& task) const;

  std::map<std::string, EngineLane> engines_;
  std::map<std::string, LinkLane> links_;
  std::set<std::string> held_links_;
  std::map<const void*, Millis> shortfalls_;  // by lane: until when its guarantees count as unmet
  std::map<TaskId, Task> tasks_;
  std::set<TaskId> active_;  // those with frames
  std::map<AttemptId, Attempt> attempts_;
  std::vector<Action> actions_;  // for the next step
  std::uint64_t last_id_ = 0;
  Recorder recorder_;
  std::vector<std::string> reasons_;  // of the present step
};

}  // namespace tideline::dispatch
