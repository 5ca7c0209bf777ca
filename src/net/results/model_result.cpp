#include "net/results/model_result.h"

#include <algorithm>
#include <charconv>
#include <cmath>

#include <fmt/format.h>

namespace tideline {
namespace {

void round_to_four_decimals(double& value) { value = std::round(value * 1e4) / 1e4; }

void round_score(ScoredClass& prediction) {
  if (prediction.score) round_to_four_decimals(*prediction.score);
}

void round_detection(Detection& box) {
  round_score(box.prediction);
  for (double* side : {&box.x1, &box.y1, &box.x2, &box.y2}) round_to_four_decimals(*side);
  for (auto& corner : box.corners)
    for (double& coordinate : corner) round_to_four_decimals(coordinate);
}

}  // namespace

std::string ScoredClass::name() const {
  if (label) return *label;
  return class_id ? std::to_string(*class_id) : "text";
}

const std::vector<Detection>* boxes_of(const ModelResult& result) {
  const auto* detections = std::get_if<Detections>(&result);
  return detections != nullptr && !detections->is_batch && !detections->frames.empty() ? &detections->frames[0].boxes : nullptr;
}

const std::vector<ScoredClass>* classes_of(const ModelResult& result) {
  const auto* classes = std::get_if<Classes>(&result);
  return classes != nullptr && classes->rows.size() == 1 ? classes->rows.data() : nullptr;
}

ModelResult with_second_results(ModelResult result, const SecondResults* second) {
  auto* const detections = std::get_if<Detections>(&result);
  if (second == nullptr || detections == nullptr || detections->frames.empty()) return result;
  std::vector<Detection>& boxes = detections->frames[0].boxes;
  for (std::size_t i = 0; i < boxes.size() && i < second->by_box.size(); ++i) boxes[i].second = second->by_box[i];
  return result;
}

bool is_decoded(const ModelResult& result) {
  const auto* outputs = std::get_if<OutputArrays>(&result);
  return outputs == nullptr || !outputs->named.empty();
}

double to_float_digits(double value) {
  constexpr int kDigits = 7;
  std::array<char, 32> text{};
  const char* const end = std::to_chars(text.data(), text.data() + text.size(), value, std::chars_format::general, kDigits).ptr;
  std::from_chars(text.data(), end, value);
  return value + 0.0;  // the sum turns -0 into 0
}

ModelResult rounded(ModelResult result) {
  if (auto* detections = std::get_if<Detections>(&result))
    for (Detections::Frame& frame : detections->frames)
      for (Detection& box : frame.boxes) round_detection(box);
  if (auto* classes = std::get_if<Classes>(&result))
    for (std::vector<ScoredClass>& row : classes->rows)
      for (ScoredClass& prediction : row) round_score(prediction);
  return result;
}

std::string describe(const AlertReason& reason) {
  // Enough digits to tell the limits apart, also of a narrow range far from zero.
  const double size = std::max(std::abs(reason.low), std::abs(reason.high)) / (reason.high - reason.low);
  int digits = size >= 1 ? static_cast<int>(std::min(7.0, 3 + std::ceil(std::log10(size)))) : 3;
  const auto text = [&](double number) {
    return std::abs(number) >= 1000 && std::abs(number) < 1e9 && digits <= 4 ? fmt::format("{:.0f}", number)
                                                                             : fmt::format("{:.{}g}", number + 0.0, digits);
  };
  // A value just beyond a limit must not look equal to it.
  const auto looks_like = [&](double limit) { return reason.value != limit && text(reason.value) == text(limit); };
  while (digits < 7 && (looks_like(reason.low) || looks_like(reason.high))) ++digits;
  const std::string value = text(reason.value), range = text(reason.low) + " to " + text(reason.high);
  if (reason.check == "stuck") return fmt::format("{} is stuck at {}; normally it varies from {}", reason.field, value, range);
  if (reason.check == "variation")
    return fmt::format("{} changes by {} per reading on average; a normal average is {}", reason.field, value, range);
  const std::string modes =
      fmt::format("its normal averages are {} (low mode) and {} (high mode)", text(reason.low), text(reason.high));
  if (reason.check == "mode") return fmt::format("{} is {}; {}", reason.field, value, modes);
  if (reason.check == "mean_mode") return fmt::format("{} averages {} in one operating mode; {}", reason.field, value, modes);
  if (reason.check == "duty")
    return fmt::format("{} averages {} over both operating modes together; a normal average is {}", reason.field, value, range);
  if (reason.check == "mean_level")
    return fmt::format("{} averages {} over recent readings; a normal average is {}", reason.field, value, range);
  if (reason.check == "mean_relation")
    return fmt::format("{} averages {} over recent readings; the other fields suggest {}", reason.field, value, range);
  if (reason.check == "relation") return fmt::format("{} is {}; the other fields suggest {}", reason.field, value, range);
  return fmt::format("{} is {}; normal is {}", reason.field, value, range);
}

}  // namespace tideline
