// FrameFeed: where a task's next frame comes from, when it has frames of its own and does not send its model's input in turn. One
// for each task: its sources share it, so that each frame is sent once. Thread-safe.
//
//   if (auto frame = feed->take()) send(frame->values);
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "core/tensor/tensor.h"
#include "net/client/client.h"
#include "runtime/pipeline/stream.h"

namespace tideline::fleet {

struct FedFrame {
  std::vector<Tensor> values;  // of the model's inputs
  std::int64_t taken_ms = 0;   // when the camera took it, or it came here, since 1970
  SteadyTime came{};           // here: latency runs from then on when the request arose earlier
};

struct FrameCounts {
  std::uint64_t read = 0;
  std::uint64_t bad = 0;      // of them: damaged, or no input of the model
  std::uint64_t dropped = 0;  // by the rule
  bool ended = false;
  std::string why;              // the last bad one is bad, or no more come; empty: neither
  bool is_away = false;         // no frames come, and `why` says why; they are asked for again
  std::int64_t away_since = 0;  // ... the time of the last usable one, in ms since 1970
};

// Sends a frame now, and waits for its answer.
using FrameAnswerer = std::function<Result<RunAnswer>(const FedFrame& frame)>;

class FrameFeed {
 public:
  virtual ~FrameFeed() = default;
  // What becomes of a frame that comes while another one waits.
  virtual void set_rule(DropRule rule) = 0;
  // The next frame, if there is one, or will be in a moment.
  virtual std::optional<FedFrame> take() = 0;
  virtual FrameCounts counts() const = 0;

  // Whoever brings a frame waits for its answer: frames are not taken, but given to the sources as they come.
  virtual bool is_waited_for() const { return false; }
  // Of such a feed: from now on that source of the task has its share of them, on several threads at once.
  // NOLINTNEXTLINE(performance-unnecessary-value-param): feeds that are waited for keep it
  virtual void answer_by(std::size_t /*source*/, double /*share*/, FrameAnswerer /*answerer*/) {}
};

}  // namespace tideline::fleet
