// Coordinator: runs a fleet. It only connects the parts of fleet_parts.h: it gives them a thread, passes requests to them, and
// shows their status to other threads. ARCHITECTURE.md follows an edit through them.
//
// The thread works in rounds, at least ten a second, and never waits for a node. In a round it takes the deployments that have
// ended, lets the director decide, handles requests, stores the state, and publishes the status. A lack of threads, memory or
// descriptors does not end it: the task or request that lacks them says so, and is tried again.
//
// The public functions are thread-safe, except where they say otherwise.
//
//   TIDELINE_TRY(auto coordinator, Coordinator::start(std::move(setup), *transport, control));
//   while (!coordinator->is_ending()) listener->serve(100ms, [&](auto line) { return coordinator->answer(line); });
#pragma once

#include <atomic>
#include <future>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "control/coordinator/control.h"
#include "control/coordinator/coordinator_setup.h"
#include "control/coordinator/fleet_view.h"
#include "core/base/mutex.h"

namespace tideline::fleet {

struct FleetParts;
class FleetRequest;

class Coordinator {
 public:
  // Opens the state, and starts the thread. `transport` must outlive the coordinator.
  static Result<std::unique_ptr<Coordinator>> start(CoordinatorSetup setup, Transport& transport, const Control& control);
  ~Coordinator();
  Coordinator(const Coordinator&) = delete;
  Coordinator& operator=(const Coordinator&) = delete;

  // Ends all sources, closes the sinks and writes the state. The first call returns a summary line for each sink. Two threads
  // must not call it at once.
  std::vector<std::string> stop();
  // Acts like the request `down`. Nodes then stop reading their cameras, which they do not when the coordinator merely stops.
  void take_down() { is_ending_ = true; }
  // Takes one request of control.h as a line. The reply to `status` comes within a moment, whatever nodes and disks do.
  // For `down` the call itself waits up to 5 s for the nodes that read cameras.
  std::future<std::string> answer(std::string_view line);
  // Applies an edited fleet, waits for the tasks that it starts, and returns the changes as JSON. After an error other than
  // kCancelled, nothing has changed. The state file, spools, watcher, clock, director and limits stay those of start().
  // REQUIRES: next.fleet is with_node_indices_of() view()->site.
  Result<std::string> reload(CoordinatorSetup next, const CancelToken& cancel);

  bool is_ending() const { return is_ending_; }
  // Whether every task has run, or has a reason why it does not.
  bool has_started() const;
  // Why it cannot continue: its director has failed, or another coordinator has taken over.
  std::optional<Error> failure() const;
  bool is_superseded() const;
  std::uint64_t refusing_term() const;
  // Returns what has changed since the last call, as lines for the user.
  std::vector<std::string> take_news();
  std::shared_ptr<const FleetView> view() const;
  EventPublisher& publisher() const;

  // Runs one round of probes and decisions. Without `deploys`, deployments stay in progress.
  // REQUIRES: setup.is_stepped, and only one thread calls it.
  void step(bool deploys = true);

 private:
  struct PendingRequest;

  Coordinator(CoordinatorSetup setup, Transport& transport);
  std::future<std::string> enqueue(std::unique_ptr<FleetRequest> request);
  // Returns whether there will be another round.
  bool run_round();
  Status run_parts();
  // Returns the requests that now have a reply.
  std::list<PendingRequest> poll_requests();

  const std::shared_ptr<Director> director_;
  const bool is_stepped_;
  const std::unique_ptr<FleetParts> parts_;
  std::list<PendingRequest> requests_;  // They belong to the coordinator's thread.
  std::atomic<bool> is_ending_ = false;
  mutable Mutex mutex_;
  std::list<PendingRequest> new_requests_ TIDELINE_GUARDED_BY(mutex_);
  bool is_stopped_ TIDELINE_GUARDED_BY(mutex_) = false;
  std::optional<Error> failure_ TIDELINE_GUARDED_BY(mutex_);
  std::thread thread_;
};

}  // namespace tideline::fleet
