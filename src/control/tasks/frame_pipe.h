// FramePipe: a source's frames, read from a descriptor by a thread of its own: what a camera's program writes into our standard
// input. One frame waits at a time; the task's rule says what becomes of the next one meanwhile: with `none` the writer waits,
// with `oldest` the newer one takes its place, with `newest` it goes. What is damaged is counted, and ends nothing: frames end
// when their writer does. A writer that sends no usable frame for too long is away. Thread-safe.
//
//   TIDELINE_TRY(auto pipe, FramePipe::open(STDIN_FILENO, [&](std::string frame) { return read_frame(loaded, frame); }));
//   if (auto frame = pipe->wait(deadline, cancel)) send(frame->values);
#pragma once

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/endpoints/source_health.h"
#include "core/tensor/tensor.h"
#include "runtime/camera/frame_cutter.h"
#include "runtime/pipeline/frame_feed.h"
#include "runtime/pipeline/stream.h"

namespace tideline::fleet {

class FramePipe : public FrameFeed {
 public:
  // A frame as the values of the model's inputs; an error drops it.
  using Decode = std::function<Result<std::vector<Tensor>>(const std::string& frame)>;
  // `descriptor` stays the caller's and must stay open. kOverloaded when the system gives no thread.
  static Result<std::unique_ptr<FramePipe>> open(int descriptor, Decode decode);
  // Within a tenth of a second, whatever the writer does.
  ~FramePipe() override;
  FramePipe(const FramePipe&) = delete;
  FramePipe& operator=(const FramePipe&) = delete;

  // The longest time that a healthy writer takes for a frame; camera::kDefaultTimeout at first.
  void set_gap_max(Nanos gap_max);
  // What becomes of a frame that arrives while another one waits.
  void set_rule(DropRule rule);
  std::optional<FedFrame> wait(SteadyTime deadline, const CancelToken& cancel) override;
  FrameCounts counts() const override;
  std::uint64_t take_dropped() override;

 private:
  FramePipe(int descriptor, Decode decode) : descriptor_(descriptor), decode_(std::move(decode)) {}
  void read();
  void take_all(camera::FrameCutter& cutter);
  void put(const std::string& frame);
  void bad(std::string why);
  void end(std::string why);

  const int descriptor_;
  const Decode decode_;
  mutable std::mutex mutex_;
  std::condition_variable_any changed_;
  // Guarded by mutex_:
  bool stop_ = false;
  DropRule rule_ = DropRule::kNone;
  std::optional<FedFrame> waiting_;
  FrameCounts counts_;
  std::uint64_t dropped_taken_ = 0;
  camera::SourceHealth health_{camera::kDefaultTimeout, "no frame arrives on standard input: expected JPEGs, PNGs or .npy arrays",
                               std::chrono::steady_clock::now()};
  std::thread thread_;
};

}  // namespace tideline::fleet
