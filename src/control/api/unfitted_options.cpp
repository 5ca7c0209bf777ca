#include "control/api/unfitted_options.h"

#include <algorithm>

#include "control/api/lossy_trials.h"
#include "planning/plan/image_cuts.h"

namespace tideline {
namespace {

// For each byte of the image, as measured on vtest.avi at 256 x 256, five frames a second and a quantiser of 42.
constexpr double kVideoBytesPerByte = 0.0015, kEncodeMsPerByte = 3e-6, kDecodeMsPerByte = 2e-6;
// Of a frame without change.
constexpr double kEmptyPacketBytes = 32;

}  // namespace

double estimated_video_bytes(Bytes image_bytes) {
  return kEmptyPacketBytes + kVideoBytesPerByte * static_cast<double>(image_bytes);
}

void use_steered_video(Bytes image_bytes, LossyOptions& lossy) {
  const auto is_video = [](const LossyOption& option) {
    return option.variant.empty() && budget::Option{.codec = option.codec}.is_video();
  };
  LossyOption video{.cut = kResizedCut,
                    .bytes = estimated_video_bytes(image_bytes),
                    .encode_ms = kEncodeMsPerByte * static_cast<double>(image_bytes),
                    .decode_ms = kDecodeMsPerByte * static_cast<double>(image_bytes)};
  for (const LossyOption& option : lossy.options)
    if (is_video(option) && option.is_within_budget && quantiser_in(option) > quantiser_in(video)) video = option;
  std::erase_if(lossy.options, is_video);
  std::erase_if(lossy.options, [](const LossyOption& option) { return !option.is_within_budget; });
  // For frames that wait for the link. They count from the steered quantiser, and the checks see their loss.
  lossy.outside = {{.codec = "h264:qp27", .is_within_budget = false}, {.codec = "h264:qp30", .is_within_budget = false}};
  video.agreement = 1;
  video.codec = kSteeredVideo;
  lossy.options.insert(lossy.options.begin(), video);
}

LossyOptions with_unfitted_options(const LossBudget& budget, LossyOptions fit) {
  if (!budget.starts_unfitted()) return fit;
  if (budget.checks_on_server()) fit.options.clear();
  if (budget.steers_video()) use_steered_video(budget.image_bytes(), fit);
  fit.notes.clear();
  fit.following.clear();
  if (!budget.tries_following || !budget.returns_results) return fit;
  fit.following.push_back({.option = "", .frames = 1});
  for (const LossyOption& option : fit.options)
    if (option.is_within_budget) fit.following.push_back({.option = option_name(option), .frames = 1});
  if (fit.first_stage) fit.following.push_back({.option = fit.first_stage->variant, .frames = 1});
  return fit;
}

}  // namespace tideline
