// NodeConnection: one accepted connection and what comes over it: greeting, requests, heartbeats. The thread that reads a request
// computes it and sends it on by itself while requests come one by one, so that a hop has no hand-offs; once the next one is
// there already, reading, computing (Upstream) and sending (Outbox) are done by threads of their own. serve() runs on the
// connection's own thread; everything else is for any thread.
#pragma once

#include <atomic>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include <fmt/format.h>

#include "core/base/log.h"
#include "net/transport/channel.h"
#include "net/wire/link_messages.h"
#include "net/wire/stream_changes.h"
#include "node/daemon/authorisation.h"
#include "node/daemon/core.h"
#include "node/daemon/hired_workers.h"
#include "node/daemon/private_session.h"
#include "node/daemon/upstream.h"

namespace tideline {

class NodeConnection {
 public:
  // The core must outlive it.
  NodeConnection(NodeCore& core, std::unique_ptr<Connection> connection);
  // Applies what the peer's certificate alone decides, so that a peer cannot exceed its quota by withholding HELLO. REQUIRES:
  // before serve().
  Status admit_identity();
  // Greets only to report that error. REQUIRES: before serve().
  void refuse_instead(Error error);

  enum class Outcome : std::uint8_t {
    kEnded,
    kIdle,  // call serve() again, on any thread, when descriptor() is readable
  };
  // Whatever a peer makes us throw ends this connection and nothing else.
  Outcome serve();
  int descriptor() { return channel_.connection().descriptor(); }
  void shutdown() { channel_.shutdown(); }
  // The node drains: told to callers on their control connections.
  void say_goodbye();

  bool is_refusal() const { return refusal_.has_value(); }
  const std::string& peer_name() const { return peer_name_; }  // in its certificate; empty on plain TCP
  const std::string& address() const { return address_; }      // of the peer, without its port
  // Since when nothing has come from a peer that has no request here and whose caller does not beat; never: kNoDeadline.
  SteadyTime silent_since() const;
  // Cancels the requests of a peer that has closed the connection while they run: nobody reads it then.
  void notice_end();

 private:
  Status greet();
  // The party that hello_ joins, or why the connection is refused.
  Result<std::shared_ptr<Caller>> join_caller();
  void serve_control();
  Outcome serve_data();
  void leave_sessions();
  // Of a CONTROL connection (connection_control.cpp).
  struct Activity;
  Activity activity() const;
  Status handle_session(const Frame& frame);
  Status handle_reserve(const Frame& frame);
  // Passes it on from another thread, so that heartbeats do not wait for the next node.
  Status relay_reserve(std::uint64_t id, const std::shared_ptr<Caller>& caller, wire::Reserve request);
  Status attach(const wire::SessionId& session);
  void add_session(const std::shared_ptr<Caller>& caller, std::shared_ptr<void> quota);
  void detach(const wire::SessionId& session);
  void run_batch();
  // Runs the requests and sends the results that handle_run() has collected.
  Status uncork();
  Status handle_watch(const Frame& frame);
  // Errors of the request are answered; an Error from here means that the connection cannot go on.
  Status handle_control(const Frame& frame);
  // `pipelined`: the frame had come before the one before it was done with.
  Status handle(const Frame& frame, SteadyTime arrived, bool pipelined);
  Status handle_put(const Frame& frame);
  Status handle_offer(const Frame& frame);
  Status handle_fetch(const Frame& frame);
  Status handle_run(const Frame& frame, SteadyTime arrived, bool pipelined);
  // REQUIRES: `run` has as many tensors as the stage has inputs.
  Status receive_inputs(const Frame& frame, const wire::Run& run, const Stage& stage, SteadyTime deadline, TensorSet& inputs);
  // Decodes the video packet of a RUN that is not executed, since later packets refer to it. May leave the payload unread.
  void follow_video(const Frame& frame, const wire::Run& run, const Stage& stage);
  Status handle_forward(const Frame& frame);
  Status handle_ping(const Frame& frame);
  Status handle_get_answer(const Frame& frame);
  Status handle_hire(const Frame& frame);
  Status handle_measure(const Frame& frame);
  Status handle_private(const Frame& frame);
  Status handle_start_stream(const Frame& frame);
  Status handle_end_stream(const Frame& frame);
  Status handle_read_streams(const Frame& frame);
  NodeStreams::Reading poll_streams(const wire::ReadStreams& request, bool is_quiet);
  Status check_video(const Codec& codec) const;  // whether this node makes pictures of what comes so
  Result<std::uint64_t> install(std::uint64_t epoch, const std::vector<wire::ProgramStage>& stages);  // nanoseconds of loading
  // Answers with an ERROR; the payload must have been read.
  Status refuse(std::uint64_t request_id, const Error& error);
  // Skips the payload first.
  Status refuse(const Frame& frame, const Error& error);
  wire::NodeStatus status() const;
  const std::string& owner() const { return caller_->principal().name; }
  // Answers on this thread; on a DATA connection in turn with the answers of requests.
  template <class Message>
  Status send(std::uint64_t request_id, const Message& message, ConstPieces payload, SteadyTime deadline);
  Status send_with(const std::function<Status(Channel&)>& write);
  // Every frame passes here. Calls `handle` if the frame is authorised, and responds with ERROR if it is not or `handle` throws.
  template <class Handle>
  Status dispatch(const Frame& frame, Handle handle);
  void heard(SteadyTime now) { heard_at_.store(now, std::memory_order_relaxed); }

  NodeCore& core_;
  std::optional<Error> refusal_;
  Channel channel_;
  const std::string address_;
  const std::string peer_name_;
  std::shared_ptr<void> quota_;  // counts this connection for its principal
  std::mutex send_mutex_;
  std::atomic<SteadyTime> heard_at_;
  std::atomic<bool> is_control_{false};
  // Of the serving thread:
  wire::Hello hello_;
  Status source_access_;                         // whether it may use the node's cameras, sensors and sinks
  std::vector<std::unique_ptr<Request>> batch_;  // of one stage, while the next frame is in the buffer
  struct Attached {
    std::shared_ptr<Caller> caller;
    std::shared_ptr<void> quota;
  };
  std::multimap<wire::SessionId, Attached> sessions_;  // whose CONTROL connection this is
  std::optional<wire::NodeStatus> watched_;            // the last response to WATCH_STATUS
  std::uint64_t watched_takeovers_ = 0;                // FleetTerms::takeovers() at that time
  wire::ReportedStreams reported_;
  std::vector<std::future<void>> relayed_;  // RESERVEs that await the next node's response
  // For whoever trains over this connection; of the serving thread, which they end with. The flag is for any thread.
  std::unique_ptr<HiredWorkers> hired_;
  std::atomic<bool> has_hired_{false};
  std::unique_ptr<PrivateSession> private_;  // of the serving thread; null until the first message of private inference
  // Written by the serving thread under the mutex; others read them under it.
  mutable std::mutex caller_mutex_;
  std::shared_ptr<Caller> caller_;      // of a CONTROL connection, which may outlive each of its sessions: one without a session
  std::shared_ptr<Upstream> upstream_;  // of a DATA connection
};

template <class Message>
Status NodeConnection::send(std::uint64_t request_id, const Message& message, ConstPieces payload, SteadyTime deadline) {
  return send_with([&](Channel& channel) {
    return channel.send(request_id, message, payload, upstream_ ? std::max(deadline, upstream_->patience(0)) : deadline);
  });
}

template <class Handle>
Status NodeConnection::dispatch(const Frame& frame, Handle handle) {
  try {
    if (const Status allowed = authorise(caller_->principal(), frame); !allowed) return refuse(frame, allowed.error());
    return handle();
  } catch (const std::exception& error) {
    log(LogLevel::kError,
        fmt::format("{} of {}: {}", wire::to_string(frame.header.type), channel_.connection().peer(), error.what()));
  }
  return refuse(frame, Error{ErrorCode::kOverloaded, "out of memory or threads; try again later or ask for less"});
}

}  // namespace tideline
