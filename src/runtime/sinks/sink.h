// Sink: the way to one destination. It sends events and classifies the replies. Queueing, spooling, retries, ordering and
// counters belong to Delivery (delivery.h).
//
// All calls come from the delivery thread, except observe().
#pragma once

#include <cerrno>
#include <chrono>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/endpoints/answer_sink.h"
#include "runtime/sinks/event.h"
#include "runtime/sinks/sink_health.h"

namespace tideline::answers {

struct Reply {
  enum class Kind : std::uint8_t {
    kAccepted,
    kRetry,     // the destination is unavailable
    kSuspect,   // retry, but the fault may lie with this event: Delivery finds out by probing with later ones
    kRejected,  // this event will never be accepted
  };
  Kind kind = Kind::kAccepted;
  std::string reason;                        // holds no secret
  std::chrono::milliseconds retry_after{0};  // the least delay that the destination asked for

  static Reply accepted() { return {}; }
  static Reply retry(std::string reason) { return {Kind::kRetry, std::move(reason)}; }
  static Reply suspect(std::string reason) { return {Kind::kSuspect, std::move(reason)}; }
  static Reply rejected(std::string reason) { return {Kind::kRejected, std::move(reason)}; }
  bool needs_retry() const { return kind == Kind::kRetry || kind == Kind::kSuspect; }
};

using EventBatch = std::span<const Event* const>;

class Sink {
 public:
  virtual ~Sink() = default;

  // Sends the first events of a batch, in order, and returns one reply for each of them: at least one. Returns soon after
  // `cancel`. REQUIRES: the batch is not empty.
  virtual std::vector<Reply> send(EventBatch events, const CancelToken& cancel) = 0;

  // Called before each send() and several times a second while idle: for connections and retained messages. After an error the
  // next call comes with a back-off.
  virtual Status maintain(const CancelToken& /*cancel*/) { return {}; }
  // Whether maintain() has more to do at once.
  virtual bool has_pending_work() const { return false; }
  // Sees every event that is published to `entry`, and what its filter left of it (null: nothing). Thread-safe; never blocks.
  virtual void observe(const AnswerSink& /*entry*/, const Event& /*event*/, const Event* /*passed*/) {}
  // The last call. `grace`: how long the receiver may take to finish.
  virtual void close(std::chrono::milliseconds /*grace*/) {}
};

// Whether an errno is about the state of the disk, and not about the configured path.
inline bool is_transient_disk_error(int error) { return error == ENOSPC || error == EDQUOT || error == EIO || error == EROFS; }

// They fail for a configuration that cannot work (a missing folder, an unreadable password file), never for a destination that is
// unavailable or a disk that is full. `health` takes warnings and must outlive the sink.
Result<std::unique_ptr<Sink>> open_file_sink(const std::string& path, Bytes bytes_max);
std::unique_ptr<Sink> open_command_sink(const AnswerSink& config, const std::string& folder, SinkHealth& health);
Result<std::unique_ptr<Sink>> open_picture_sink(const std::string& folder, Bytes bytes_max);
Result<std::unique_ptr<Sink>> open_post_sink(const AnswerSink& config, SinkHealth& health);

}  // namespace tideline::answers
