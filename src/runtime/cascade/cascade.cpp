#include "runtime/cascade/cascade.h"

#include <algorithm>
#include <condition_variable>
#include <mutex>
#include <span>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/suggest.h"
#include "core/base/text.h"
#include "core/image/encode.h"
#include "core/image/stored_png.h"
#include "models/load/load.h"
#include "models/output/class_advice.h"
#include "runtime/cascade/crop.h"

namespace tideline::cascade {
namespace {

using SharedResult = std::shared_ptr<const SecondResult>;

// Crops are small, and no later resize averages their artefacts away.
constexpr int kCropQuality = 95;
// Each box of a frame may carry the reason.
constexpr std::size_t kReasonBytesMax = 200;

SharedResult skipped(std::string_view word, std::string_view why) {
  return std::make_shared<const SecondResult>(SecondResult{.skipped = std::string(word), .why = printable(why, kReasonBytesMax)});
}

Result<std::string> file_of(const Image& crop, const SecondModel& second) {
  const ImageEncoding encoding = second.signature->input->encoding;
  if (encoding == ImageEncoding::kPng || (encoding == ImageEncoding::kAny && second.takes_pixels))
    return encode_stored_png(crop.view());
  TIDELINE_TRY(const std::vector<std::byte> jpeg, encode_jpeg(crop.view(), kCropQuality));
  return std::string(reinterpret_cast<const char*>(jpeg.data()), jpeg.size());
}

// The crops of one frame. Its workers share it with run(), which may return before they end.
class FrameCrops {
 public:
  FrameCrops(SecondModel second, Image frame, std::vector<Detection> boxes, const CascadeOptions& options, SteadyTime began,
             CancelToken cancel)
      : second_(std::move(second)),
        frame_(std::move(frame)),
        boxes_(std::move(boxes)),
        pad_(options.crops.pad),
        is_rounded_(options.is_rounded),
        began_(began),
        deadline_(began + options.deadline),
        cancel_(std::move(cancel)),
        results_(boxes_.size()) {}

  // Runs crops until none is left.
  void work() {
    std::unique_lock lock(mutex_);
    while (next_ < boxes_.size()) {
      const std::size_t box = next_++;
      lock.unlock();
      SharedResult result;
      if (!guarded("running a crop", [&] { result = run(boxes_[box]); }))
        result = skipped(kSkippedFailed, "out of memory or threads");
      lock.lock();
      results_[box] = std::move(result);
      if (++done_ == boxes_.size()) all_done_.notify_all();
    }
  }

  // Null for each box that has no result by the deadline. No further crop is sent.
  std::vector<SharedResult> wait() {
    std::unique_lock lock(mutex_);
    all_done_.wait_until(lock, cancel_.source().get_token(), deadline_, [&] { return done_ == boxes_.size(); });
    const std::size_t unsent = boxes_.size() - std::exchange(next_, boxes_.size());
    std::vector<SharedResult> results = results_;
    lock.unlock();
    if (unsent > 0 && second_.dropped) second_.dropped(unsent);
    return results;
  }

 private:
  SharedResult run(const Detection& box) const {
    const auto crop = crop_of(frame_.view(), box, pad_);
    if (!crop) return skipped(kSkippedEmpty, crop.error().message);
    auto result = infer(*crop);
    if (result) return std::make_shared<const SecondResult>(SecondResult{.result = std::move(*result)});
    return skipped(result.error().code == ErrorCode::kDeadlineExceeded ? kSkippedLate : kSkippedFailed, result.error().message);
  }

  Result<ModelResult> infer(const Crop& crop) const {
    TIDELINE_TRY(const std::string file, file_of(crop.image, second_));
    const InferRequest request{.inputs = share_inputs(second_.inputs.with_image(file)),
                               .frame = {.arrived = began_},
                               .timeout = deadline_ - began_,
                               .cancel = cancel_};
    TIDELINE_TRY(const InferResponse response, second_.run(request));
    const ModelSignature& signature = *second_.signature;
    ModelResult result = in_frame_coordinates(
        decode_result(signature, response.outputs, seen_pictures(signature, *request.inputs)), crop.placement);
    return is_rounded_ ? rounded(std::move(result)) : result;
  }

  const SecondModel second_;
  const Image frame_;
  const std::vector<Detection> boxes_;
  const double pad_;
  const bool is_rounded_;
  const SteadyTime began_;
  const SteadyTime deadline_;
  const CancelToken cancel_;
  std::mutex mutex_;
  // Guarded by mutex_:
  std::condition_variable_any all_done_;
  std::vector<SharedResult> results_;
  std::size_t next_ = 0;
  std::size_t done_ = 0;
};

Result<Image> pixels_of(const SeenPicture& frame) {
  if (frame.bytes.empty()) return Error{ErrorCode::kNotFound, "the camera has not sent this frame at its full size"};
  TIDELINE_TRY(Image image, decode_image(frame.bytes, PixelOrder::kRgb));
  return orient_image(std::move(image), frame.orientation);
}

}  // namespace

Status check_first_model(const LoadedModel& loaded, const CropRule& rule) {
  const Chain& chain = loaded.chain;
  const auto makes_boxes = [](OutputKind kind) {
    return kind == OutputKind::kBoxes || kind == OutputKind::kNms || kind == OutputKind::kTextBoxes;
  };
  if (!picture_tensor(chain) || chain.input->batch > 1 || chain.output_steps.empty() ||
      !makes_boxes(chain.output_steps.back().kind))
    return Error{ErrorCode::kInvalidArgument,
                 "a second model needs a detector before it: the first model.yaml needs an input for one image, and an output "
                 "that ends with boxes, nms or text_boxes"};
  const bool is_text = chain.output_steps.back().kind == OutputKind::kTextBoxes;
  std::vector<std::string_view> labels(loaded.labels.begin(), loaded.labels.end());
  if (is_text) labels = {"text"};
  for (const std::string& name : rule.classes) {
    if ((!is_text && is_digits(name)) || std::ranges::find(labels, name) != labels.end()) continue;
    return Error{ErrorCode::kInvalidArgument, fmt::format("the class '{}' is not a label of the first model{}", printable(name),
                                                          instead_of_class(name, labels))};
  }
  return {};
}

Status check_second_model(const LoadedModel& loaded) {
  if (!loaded.chain.state.empty())
    return Error{ErrorCode::kInvalidArgument, "the second model has `state`, which the crops of different objects cannot share"};
  if (picture_tensor(loaded.chain) && loaded.chain.input->batch == 1) return {};
  return Error{ErrorCode::kInvalidArgument, "the second model gets crops: its model.yaml needs an input for one image"};
}

SecondResults Cascade::run(const SeenPicture& frame, const std::vector<Detection>& boxes, const CancelToken& cancel) const {
  const SteadyTime began = std::chrono::steady_clock::now();
  SecondResults results{.by_box = std::vector<SharedResult>(boxes.size())};
  std::vector<std::size_t> selected = select_boxes(options_.crops, boxes);
  // Gives up on all but the first `kept` boxes.
  const auto keep = [&](std::size_t kept, std::string_view word, std::string_view why) {
    if (kept >= selected.size()) return;
    const SharedResult reason = skipped(word, why);
    for (const std::size_t box : std::span(selected).subspan(kept)) results.by_box[box] = reason;
    selected.resize(kept);
  };
  if (options_.crops.max_boxes > 0)
    keep(options_.crops.max_boxes, kSkippedMaxBoxes, "other boxes of the frame have higher scores");
  if (selected.empty()) return results;
  Result<SecondModel> second = options_.second();
  if (!second) {
    keep(0, kSkippedDown, second.error().message);
    return results;
  }
  if (const std::size_t admitted = second->admit ? second->admit(selected.size()) : selected.size(); admitted < selected.size()) {
    if (second->dropped) second->dropped(selected.size() - admitted);
    keep(admitted, kSkippedRate, "there are more crops than the rate of the second task");
  }
  if (selected.empty()) return results;
  // Only now: decoding costs more than everything else here.
  Result<Image> pixels = pixels_of(frame);
  if (!pixels) {
    keep(0, kSkippedFailed, pixels.error().message);
    return results;
  }
  std::vector<Detection> wanted;
  for (const std::size_t box : selected) wanted.push_back(boxes[box]);
  const auto crops =
      std::make_shared<FrameCrops>(std::move(*second), std::move(*pixels), std::move(wanted), options_, began, cancel);
  std::size_t workers = 0;
  while (workers < std::min<std::size_t>(options_.in_flight, selected.size()) && pool_.post([crops] { crops->work(); }))
    ++workers;
  if (workers == 0) {
    keep(0, kSkippedFailed, "cannot start a thread for crops");
    return results;
  }
  const std::vector<SharedResult> done = crops->wait();
  const SharedResult missing = cancel.cancelled()
                                   ? skipped(kSkippedDown, "the task is stopping")
                                   : skipped(kSkippedLate, fmt::format("no result within {}", format_millis(options_.deadline)));
  for (std::size_t i = 0; i < selected.size(); ++i) results.by_box[selected[i]] = done[i] ? done[i] : missing;
  return results;
}

}  // namespace tideline::cascade
