// Cascade: runs a second model on the crops of a frame's boxes (docs/guides/cameras.md). It never fails: a selected box gets
// the second model's result, or the reason why it has none. Thread-safe.
//
//   const Cascade cascade(pool, {.crops = {.classes = {"car"}}, .deadline = 300ms, .second = [&] { return plates; }});
//   const SecondResults second = cascade.run(picture, boxes, cancel);
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "core/endpoints/crop_rule.h"
#include "core/platform/thread_pool.h"
#include "models/load/input_template.h"
#include "net/results/model_result.h"
#include "runtime/events/decode_result.h"
#include "runtime/events/model_signature.h"
#include "runtime/executors/executor.h"

namespace tideline::cascade {

// The words of SecondResult::skipped.
inline constexpr std::string_view kSkippedMaxBoxes = "max_boxes";  // the frame has more boxes than the rule allows
inline constexpr std::string_view kSkippedRate = "rate";           // more crops than the second task was admitted for
inline constexpr std::string_view kSkippedDown = "down";           // it is refused, removed, starting or without a route
inline constexpr std::string_view kSkippedLate = "late";
inline constexpr std::string_view kSkippedEmpty = "empty";  // the box has no area
inline constexpr std::string_view kSkippedFailed = "failed";

// Where crops go. Copies are used on other threads, also after Cascade::run() has given up on them.
struct SecondModel {
  InputTemplate inputs = {};  // valid as long as a copy of `run` exists
  std::shared_ptr<const ModelSignature> signature = nullptr;
  bool takes_pixels = false;  // crops cross no link, so they need no compression
  std::function<Result<InferResponse>(const InferRequest&)> run = {};
  // How many of a frame's crops its rate allows; empty: all.
  std::function<std::size_t(std::size_t wanted)> admit = {};
  // Counts the crops that were not sent, because of the rate or the deadline; may be empty.
  std::function<void(std::uint64_t count)> dropped = {};
};

struct CascadeOptions {
  CropRule crops = {};
  Nanos deadline = limits::kRequestDeadlineDefault;  // for all crops of a frame
  // Asked for each frame that has crops. An error says why the model does not run at present.
  std::function<Result<SecondModel>()> second = {};
  // Crops of one frame in flight: the nodes and links of a split model then work in parallel.
  std::uint32_t in_flight = 4;
  bool is_rounded = true;  // as events are
};

// kInvalidArgument unless the model turns one image into boxes, and knows the rule's classes.
Status check_first_model(const LoadedModel& loaded, const CropRule& rule);
// kInvalidArgument unless the model takes one image.
Status check_second_model(const LoadedModel& loaded);

class Cascade {
 public:
  // `pool` runs the crops, and must outlive this.
  Cascade(ThreadPool& pool, CascadeOptions options) : pool_(pool), options_(std::move(options)) {}

  // Returns by the deadline, or on `cancel`. `frame`: its file and orientation; without bytes every selected box fails.
  SecondResults run(const SeenPicture& frame, const std::vector<Detection>& boxes, const CancelToken& cancel) const;

 private:
  ThreadPool& pool_;
  const CascadeOptions options_;
};

}  // namespace tideline::cascade
