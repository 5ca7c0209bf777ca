// Source: where the frames of a pipeline come from, and when.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "runtime/executors/executor.h"
#include "runtime/pipeline/frame_ticket.h"
#include "runtime/pipeline/stream.h"

namespace tideline {

struct SourceFrame {
  Result<SharedInputs> inputs;  // an error fails this frame's request
  FrameInfo info = {};
  std::shared_ptr<FrameTicket> ticket = nullptr;
};

// How often a source asks SourceOptions::must_wait while it is held.
inline constexpr std::chrono::milliseconds kHeldSourcePeriod{5};

// Called by one thread at a time, and only while the pipeline has capacity for a frame.
class Source {
 public:
  struct Poll {
    std::optional<SourceFrame> frame = {};
    std::optional<SteadyTime> again = {};  // when to poll next; nothing: the source has ended
    std::uint64_t dropped = 0;             // frames since the last poll
  };
  virtual ~Source() = default;
  // May block for a frame, until `stop`. A source that knows the time of its next frame returns that and holds no thread.
  virtual Poll poll(const CancelToken& stop) = 0;
  // The same without blocking, for a frame that is waiting already.
  virtual Poll poll_waiting(const CancelToken& /*stop*/) { return {.again = SteadyTime{}}; }
};

// Frames by the clock, or as fast as they are taken: files, samples, a program's callback.
class ClockSource final : public Source {
 public:
  using Read = std::function<Result<SharedInputs>(std::uint64_t number)>;
  ClockSource(const SourceOptions& options, SteadyTime begin, Read read)
      : clock_(options, begin), read_(std::move(read)), must_wait_(options.must_wait) {}
  Poll poll(const CancelToken& stop) override;

 private:
  StreamSource clock_;
  const Read read_;
  const std::function<bool()> must_wait_;
  std::uint64_t dropped_ = 0;  // already reported
};

}  // namespace tideline
