// CallLine: one DATA connection to a next node, with the calls that this node has made on it and not yet got answered. What comes
// back is taken off by the line's own reader thread, which finds the request in the table and hands it to its caller or to its
// next stage here; so no thread waits for an answer, and one line carries a pipeline. Only who has just made the sole call on the
// line looks for its answer itself, for as long as waking the reader would take. Thread-safe.
//
// Who owns what: a Request that is called on belongs to the table from call() until its answer comes, its time is over, it is
// cancelled for longer than the grace, or the line ends; whoever takes it out of the table ends it. Its tensors belong to the
// outbox until they are sent.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <thread>

#include "core/base/mutex.h"
#include "net/client/peer.h"
#include "node/daemon/outbox.h"
#include "node/daemon/request.h"

namespace tideline {

struct NodeCore;

class CallLine {
 public:
  // `channel` was opened by the peer. The core must outlive it.
  CallLine(NodeCore& core, std::shared_ptr<Peer> peer, std::unique_ptr<Channel> channel);
  // Ends it and joins the reader: not from the reader itself.
  ~CallLine();
  CallLine(const CallLine&) = delete;
  CallLine& operator=(const CallLine&) = delete;

  // Calls the next stage with the request's tensors. Never waits.
  void call(std::unique_ptr<Request> request);
  // Ends what is over: past its deadline, or cancelled and not answered since.
  void expire(SteadyTime now);
  bool ended() const;
  void shut_down() { channel_->shutdown(); }

 private:
  friend class OutgoingCall;
  struct Entry {
    std::unique_ptr<Request> request;
    Peer::Waiting waiting;  // while it is in the table
    std::uint64_t bytes = 0;
    std::uint64_t packet = 0;                   // its number in the stage's video stream; 0: it has none
    std::unique_ptr<CancelToken::Watch> watch;  // once it has left
    SteadyTime began{}, sent{};                 // of its sending; sent is 0 until it has left
    bool credited = false;
    std::optional<SteadyTime> cancelled;
  };
  // A call that has left and that nobody waits for any more, until the next node responds to it.
  struct Abandoned {
    std::optional<std::uint64_t> credit_bytes;  // while its credit is out
    std::uint64_t packet = 0;
    std::weak_ptr<Stage> stage;
  };
  // Unless it is running. It ends when the line has been idle for a while.
  void start_reader() TIDELINE_REQUIRES(mutex_);
  void read();
  // One frame; an Error ends the line. `reader`: on the reader's thread, which may wait for room in a queue.
  Status read_one(SteadyTime deadline, bool reader);
  // Reads in place of the reader for a moment, when the only call on the line has just been sent.
  void linger();
  // An Error ends the line.
  Status handle(const Frame& frame, bool reader);
  Status handle_credit(const Frame& frame);
  Status handle_result(const Frame& frame, Entry entry, SteadyTime arrived, bool reader);
  std::optional<Entry> take(std::uint64_t id);
  void has_sent(std::uint64_t id, SteadyTime began, const PathState& path, std::unique_ptr<CancelToken::Watch> watch);
  void end(const Error& reason);
  void has_encoded(std::uint64_t id, std::uint64_t packet, std::uint64_t bytes, Nanos took);
  void abandon(std::uint64_t id, const Entry& entry);
  Status handle_abandoned(const Frame& frame);

  NodeCore& core_;
  const std::shared_ptr<Peer> peer_;
  const std::unique_ptr<Channel> channel_;
  Outbox outbox_;
  // Tells this line from the earlier ones of a stage; never 0.
  const std::uint64_t opened_ns_ = nanoseconds(std::chrono::steady_clock::now().time_since_epoch());

  mutable Mutex mutex_;
  std::map<std::uint64_t, Entry> calls_ TIDELINE_GUARDED_BY(mutex_);
  std::map<std::uint64_t, Abandoned> abandoned_ TIDELINE_GUARDED_BY(mutex_);
  std::uint64_t next_id_ TIDELINE_GUARDED_BY(mutex_) = 1;
  bool ended_ TIDELINE_GUARDED_BY(mutex_) = false;
  bool reading_ TIDELINE_GUARDED_BY(mutex_) = false;         // somebody has the right to read
  bool awaits_credit_ TIDELINE_GUARDED_BY(mutex_) = true;    // the peer's first frame
  std::optional<Error> broken_ TIDELINE_GUARDED_BY(mutex_);  // why nobody may read any more
  bool has_reader_ TIDELINE_GUARDED_BY(mutex_) = false;
  Condition changed_;

  std::thread reader_;
};

}  // namespace tideline
