// Upstream: the calling end of one DATA connection, as its requests see it: where their answers go, how much of them there may
// be, and the threads that compute when several are there at once. Shared by the connection and its requests; thread-safe.
//
// Each request is executed in a turn. Turns begin in the order of arrival, one at a time, so that video is decoded in order. Only
// their computing overlaps: results leave, and calls go to the next node, in the same order again.
#pragma once

#include <deque>
#include <memory>
#include <thread>
#include <vector>

#include "core/base/mutex.h"
#include "node/daemon/caller.h"
#include "node/daemon/outbox.h"
#include "node/daemon/request.h"

namespace tideline {

struct NodeCore;

class Upstream {
 public:
  // The core must outlive it, the channel close().
  Upstream(NodeCore& core, std::shared_ptr<Caller> caller, Channel& channel, Status source_access);
  Upstream(const Upstream&) = delete;
  Upstream& operator=(const Upstream&) = delete;

  NodeCore& core() { return core_; }
  Caller& caller() { return *caller_; }
  Outbox& outbox() { return outbox_; }

  // The first CREDIT. Once.
  void open();
  // A RUN has come. kOverloaded when the peer keeps more than it was granted, or what Caller::begin says. After success the
  // request ends by end(), when its id and its room are free again, and then answered().
  Result<CancelToken> begin(std::uint64_t id, std::uint64_t bytes, SteadyTime deadline);
  void end(std::uint64_t id);
  // Its answer has left, or never will.
  void answered();
  // The request's tensors have left for the next node: they take no room here any more.
  void passed_on(std::uint64_t id);

  // Until when a message of so many bytes to the peer may take. A peer that lives may be too busy to read for as long as it waits
  // for any of its requests; one that has died ends the connection.
  SteadyTime patience(std::uint64_t bytes) const {
    return std::max(latest_deadline_.load(std::memory_order_relaxed), transfer_deadline(bytes));
  }

  // Requests have come that are not answered.
  bool busy() const;
  // A request has come whose answer is not on its way yet. Who sends one at a time never sees that when the next comes.
  bool has_more() const;
  // Computes it in its turn: on this thread when it may and nothing else is there, else on a thread of this upstream. Waits
  // only with `answered` (an answer has come back and is to be computed on), while many such wait already: so the next node is
  // slowed down.
  void post(std::unique_ptr<Request> request, bool answered, bool may_run_here);
  // Whether the next turn may begin while this request computes, and the call that lets it.
  bool may_overlap(const Request& request) const;
  void allow_next(std::uint64_t turn);
  // Until all earlier turns have ended; returns how long that took.
  Nanos wait_for_earlier(std::uint64_t turn);
  // Makes pictures of the video that a request has brought, for a stage that takes video.
  Status open_video(Request& request);
  // Until all requests are answered.
  void wait_until_answered(SteadyTime deadline);
  // Ends its threads, unless it has requests or a video decoder. On the connection's own thread.
  bool release_threads();
  void shut_down();  // any thread
  // The connection has ended: nothing is sent or computed any more. On the connection's own thread, once.
  void close();

 private:
  struct Out {
    std::uint64_t id;
    std::uint64_t bytes;
    bool left;  // passed on; its credit not yet given back
  };
  std::vector<Out>::iterator find_out(std::uint64_t id) TIDELINE_REQUIRES(mutex_);
  void run();
  bool may_begin_turn() const TIDELINE_REQUIRES(mutex_) { return beginning_ == 0 && turns_.size() < turns_max_; }
  void end_turn(std::uint64_t turn) TIDELINE_REQUIRES(mutex_);
  // Starts a thread if the queue needs one more. Throws when there is none and none can be started.
  void add_thread() TIDELINE_REQUIRES(mutex_);
  // Runs it without the mutex. The turn ends with the request's answer, if it is answered
  // here, else when it has been passed on: a caller that is quick finds it free.
  void run_in_turn(std::unique_ptr<Request> request) TIDELINE_REQUIRES(mutex_);
  // What has left and is to be given back now: when the peer has little credit.
  struct Due {
    std::uint64_t id;
    std::uint64_t bytes;
  };
  std::vector<Due> due_credits() TIDELINE_REQUIRES(mutex_);
  void send_credits(const std::vector<Due>& due);

  NodeCore& core_;
  const std::shared_ptr<Caller> caller_;
  Channel& channel_;
  const Status source_access_;
  const std::size_t turns_max_;
  const std::uint32_t credit_requests_;
  Outbox outbox_;
  Mutex video_mutex_;
  std::unique_ptr<ConnectionVideo> video_ TIDELINE_GUARDED_BY(video_mutex_);  // null until there is some
  std::atomic<SteadyTime> latest_deadline_{SteadyTime{}};                     // of the requests so far
  std::atomic<std::uint64_t> posted_{0};                                      // requests so far

  mutable Mutex mutex_;
  Condition changed_;
  // Of the threads alone, which would otherwise be woken by every request that it has nothing to do with.
  Condition queued_;
  std::vector<Out> out_ TIDELINE_GUARDED_BY(mutex_);  // what counts against the peer's credit; few
  std::uint64_t out_bytes_ TIDELINE_GUARDED_BY(mutex_) = 0;
  std::size_t unanswered_ TIDELINE_GUARDED_BY(mutex_) = 0;
  std::size_t under_way_ TIDELINE_GUARDED_BY(mutex_) = 0;  // from begin() to end()
  struct Waiting {
    std::unique_ptr<Request> request;
    bool answered;
  };
  std::deque<Waiting> queue_ TIDELINE_GUARDED_BY(mutex_);
  std::size_t answered_waiting_ TIDELINE_GUARDED_BY(mutex_) = 0;
  struct Turn {
    std::uint64_t number;  // from 1
    std::uint64_t request_id;
  };
  std::vector<Turn> turns_ TIDELINE_GUARDED_BY(mutex_);  // under way, oldest first
  std::uint64_t last_turn_ TIDELINE_GUARDED_BY(mutex_) = 0;
  std::uint64_t beginning_ TIDELINE_GUARDED_BY(mutex_) = 0;  // the turn that has not allowed the next yet; 0: none
  bool closed_ TIDELINE_GUARDED_BY(mutex_) = false;
  bool is_releasing_ TIDELINE_GUARDED_BY(mutex_) = false;
  std::vector<std::thread> threads_ TIDELINE_GUARDED_BY(mutex_);  // at most turns_max_
  std::size_t idle_threads_ TIDELINE_GUARDED_BY(mutex_) = 0;
};

}  // namespace tideline
