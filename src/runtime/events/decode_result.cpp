#include "runtime/events/decode_result.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <type_traits>
#include <utility>

#include "core/base/limits.h"
#include "core/image/image.h"
#include "core/tensor/half.h"
#include "core/tensor/strings.h"
#include "models/input/picture_batch.h"
#include "models/output/boxes.h"
#include "models/output/output_steps.h"
#include "models/output/reason_output.h"
#include "models/output/text_boxes.h"

namespace tideline {
namespace {

template <typename T>
std::vector<T> values_of(const TensorView& tensor) {
  std::vector<T> values(tensor.bytes.size() / sizeof(T));
  if (!values.empty()) std::memcpy(static_cast<void*>(values.data()), tensor.bytes.data(), values.size() * sizeof(T));
  return values;
}

template <typename To, typename From>
std::vector<To> values_as(const TensorView& tensor) {
  const std::vector<From> values = values_of<From>(tensor);
  return {values.begin(), values.end()};
}

std::vector<float> widened(const TensorView& tensor, float (*widen)(std::uint16_t)) {
  std::vector<float> values;
  for (const std::uint16_t bits : values_of<std::uint16_t>(tensor)) values.push_back(widen(bits));
  return values;
}

decltype(OutputArrays::Array::values) numbers_of(const TensorView& tensor) {
  switch (tensor.spec->dtype) {
    case DType::kFloat32: return values_of<float>(tensor);
    case DType::kFloat64: return values_as<float, double>(tensor);
    case DType::kFloat16: return widened(tensor, float_from_float16);
    case DType::kBfloat16: return widened(tensor, float_from_bfloat16);
    case DType::kBool:
    case DType::kUint8: return values_as<std::int64_t, std::uint8_t>(tensor);
    case DType::kInt8: return values_as<std::int64_t, std::int8_t>(tensor);
    case DType::kUint16: return values_as<std::int64_t, std::uint16_t>(tensor);
    case DType::kInt16: return values_as<std::int64_t, std::int16_t>(tensor);
    case DType::kUint32: return values_as<std::int64_t, std::uint32_t>(tensor);
    case DType::kInt32: return values_as<std::int64_t, std::int32_t>(tensor);
    case DType::kInt64: return values_of<std::int64_t>(tensor);
    case DType::kUint64: {
      std::vector<std::int64_t> values = values_of<std::int64_t>(tensor);
      if (std::ranges::any_of(values, [](std::int64_t value) { return value < 0; }))
        return values_as<float, std::uint64_t>(tensor);
      return values;
    }
    default: return {};
  }
}

// With its values if `room` has as many left. A byte of text counts as one.
OutputArrays::Array array_of(const TensorView& tensor, std::size_t& room) {
  OutputArrays::Array array{.spec = *tensor.spec};
  const std::size_t count = tensor.bytes.size() / std::max<std::size_t>(1, element_bytes(array.spec.dtype));
  if (count > room) return array;
  room -= count;
  if (array.spec.dtype != DType::kString) {
    array.values = numbers_of(tensor);
  } else if (const auto elements = strings_of(tensor)) {
    array.strings.emplace();
    for (const std::string_view element : *elements) array.strings->push_back(valid_utf8(element));
  }
  return array;
}

// In the image and not beyond its edges; unchanged where there is no image.
double image_x(double x, const SeenPicture* in) {
  return in != nullptr ? std::clamp((x - in->frame.offset_x) / in->frame.scale_x, 0.0, 1.0 * in->width) : x;
}
double image_y(double y, const SeenPicture* in) {
  return in != nullptr ? std::clamp((y - in->frame.offset_y) / in->frame.scale_y, 0.0, 1.0 * in->height) : y;
}

class ResultDecoder {
 public:
  ResultDecoder(const ModelSignature& signature, std::span<const TensorView> outputs, std::span<const SeenPicture> pictures)
      : signature_(signature), outputs_(outputs), pictures_(pictures) {}

  ModelResult decode() const {
    if (signature_.steps.empty()) return arrays();
    const OutputStep& last = signature_.steps.back();
    if (outputs_.size() != output_count(last.kind)) return arrays();
    switch (last.kind) {
      case OutputKind::kBoxes:
      case OutputKind::kNms: return detections<Box>(last);
      case OutputKind::kTextBoxes: return detections<TextBox>(last);
      case OutputKind::kTopk: return topk(last.k);
      case OutputKind::kArgmax: return argmax();
      case OutputKind::kCtc: return text();
      default: return arrays();
    }
  }

 private:
  ScoredClass prediction_of(std::int64_t class_id, std::optional<double> score) const {
    ScoredClass prediction{.class_id = class_id, .score = score};
    if (class_id >= 0 && static_cast<std::size_t>(class_id) < signature_.labels.size())
      prediction.label = signature_.labels[static_cast<std::size_t>(class_id)];
    return prediction;
  }

  template <typename Row>
  Detections detections(const OutputStep& step) const {
    const std::vector<Row> rows = values_of<Row>(outputs_[0]);
    const std::vector<std::int64_t>& shape = outputs_[0].spec->shape;
    Detections result{.is_batch = shape.size() == 3, .is_in_image = !pictures_.empty()};
    // An empty tensor may claim any batch size.
    const std::size_t most = std::max<std::size_t>(limits::kInputBatchMax, rows.size());
    const std::size_t count = result.is_batch ? std::min(most, static_cast<std::size_t>(std::max<std::int64_t>(shape[0], 0))) : 1;
    for (std::size_t i = 0; i < count; ++i) {
      const SeenPicture* const picture = i < pictures_.size() ? &pictures_[i] : nullptr;
      Detections::Frame& frame = result.frames.emplace_back();
      if (picture != nullptr) {
        frame.file = picture->file;
        frame.size = Detections::Size{picture->width, picture->height};
      }
      const std::size_t each = rows.size() / count;
      std::vector<Row> found;
      for (const Row& row : std::span(rows).subspan(i * each, each))
        if (!result.is_batch || row.score != kMissing) found.push_back(row);
      frame.is_truncated = found.size() >= boxes_max_of(step);
      if constexpr (std::is_same_v<Row, Box>)
        if (step.kind == OutputKind::kBoxes)
          found = without_second_labels(std::span(found).first(std::min(found.size(), boxes_max_of(step))));
      for (const Row& row : found) frame.boxes.push_back(detection_of(row, picture));
    }
    return result;
  }

  // Where the input's size follows the image, relative boxes are in the step's nominal size (models/output/step_size.h).
  std::array<double, 2> nominal_scale(const SeenPicture* in) const {
    if (in == nullptr || !signature_.input || !signature_.input->follow) return {1, 1};
    const InputSection::Size seen = signature_.input->padded_size_for(in->width, in->height);
    for (const OutputStep& step : signature_.steps)
      if (step.is_relative) return {1.0 * seen.width / step.size[0], 1.0 * seen.height / step.size[1]};
    return {1, 1};
  }

  Detection detection_of(const Box& box, const SeenPicture* in) const {
    // A node may send anything.
    const bool is_class = box.label >= 0 && box.label <= static_cast<float>(limits::kBoxClassesMax);
    const auto [across, down] = nominal_scale(in);
    return {.prediction = prediction_of(is_class ? static_cast<std::int64_t>(box.label) : -1, box.score),
            .x1 = image_x(box.x1 * across, in),
            .y1 = image_y(box.y1 * down, in),
            .x2 = image_x(box.x2 * across, in),
            .y2 = image_y(box.y2 * down, in)};
  }

  // How many pixels of the model's input one of the map is: a detector may look at a quarter of them.
  std::array<double, 2> map_scale() const {
    const std::vector<std::int64_t>&map = signature_.map_shape, &input = signature_.input_shape;
    if (!signature_.input || pictures_.empty() || input.size() != 4) return {1, 1};
    if (map.size() < 2 || map.back() <= 0 || map[map.size() - 2] <= 0) return {1, 1};
    const std::size_t height = signature_.input->layout == ImageLayout::kNchw ? 2 : 1;
    return {static_cast<double>(input[height + 1]) / static_cast<double>(map.back()),
            static_cast<double>(input[height]) / static_cast<double>(map[map.size() - 2])};
  }

  Detection detection_of(const TextBox& box, const SeenPicture* in) const {
    const auto [across, down] = map_scale();
    Detection text{.prediction = {.score = box.score}, .x1 = HUGE_VAL, .y1 = HUGE_VAL, .x2 = -HUGE_VAL, .y2 = -HUGE_VAL};
    bool is_finite = true;
    for (std::size_t i = 0; i < 4; ++i) {
      const double x = image_x(box.corners[2 * i] * across, in), y = image_y(box.corners[2 * i + 1] * down, in);
      text.corners.push_back({x, y});
      is_finite = is_finite && std::isfinite(x) && std::isfinite(y);
      text.x1 = std::min(text.x1, x);
      text.y1 = std::min(text.y1, y);
      text.x2 = std::max(text.x2, x);
      text.y2 = std::max(text.y2, y);
    }
    if (!is_finite) text.x1 = text.y1 = text.x2 = text.y2 = std::nan("");
    return text;
  }

  ModelResult topk(std::size_t k) const {
    if (k == 0 || outputs_[1].bytes.size() / sizeof(std::int64_t) > limits::kTopkMax) return arrays();
    const auto scores = values_of<float>(outputs_[0]);
    const auto classes = values_of<std::int64_t>(outputs_[1]);
    if (classes.size() != scores.size()) return arrays();
    Classes result;
    for (std::size_t i = 0; i < classes.size(); ++i) {
      if (i % k == 0) result.rows.emplace_back();
      if (classes[i] >= 0) result.rows.back().push_back(prediction_of(classes[i], scores[i]));
    }
    return result;
  }

  ModelResult argmax() const {
    if (outputs_[0].bytes.size() / sizeof(std::int64_t) > limits::kTopkMax) return arrays();
    Classes result;
    for (const std::int64_t one : values_of<std::int64_t>(outputs_[0])) {
      auto& row = result.rows.emplace_back();
      if (one >= 0) row.push_back(prediction_of(one, std::nullopt));
    }
    return result;
  }

  // The score is the mean probability of the characters. A class beyond the alphabet is the space, as PP-OCR has it.
  ModelResult text() const {
    const auto probabilities = values_of<float>(outputs_[0]);
    const auto characters = values_of<std::int64_t>(outputs_[1]);
    if (characters.size() != probabilities.size() || characters.size() > limits::kTopkMax) return arrays();
    Classes result{.rows = std::vector<std::vector<ScoredClass>>(1), .is_text = true};
    if (characters.empty()) return result;
    std::string line;
    double sum = 0;
    for (std::size_t i = 0; i < characters.size(); ++i) {
      line += prediction_of(characters[i], std::nullopt).label.value_or(" ");
      sum += probabilities[i];
    }
    result.rows[0].push_back({.score = sum / static_cast<double>(characters.size()), .label = std::move(line)});
    return result;
  }

  OutputArrays arrays() const {
    OutputArrays result;
    const TensorView* reason = nullptr;
    std::size_t room = kResultValuesMax;
    for (const TensorView& output : outputs_) {
      if (is_reason(output)) {
        reason = &output;
        continue;
      }
      if (output.spec->name == kFieldsOutput && !signature_.reason_fields.empty() && !signature_.named_values.empty()) continue;
      result.arrays.push_back(array_of(output, room));
    }
    for (const ValueSection& section : signature_.named_values) {
      const double value = to_float_digits(value_in(section, outputs_));
      result.named.push_back({.name = section.name,
                              .value = value,
                              .unit = section.unit,
                              .device_class = section.device_class,
                              .is_alert = section.has_threshold() ? std::optional(section.is_alert(value)) : std::nullopt});
    }
    if (reason != nullptr) add_reason(*reason, result);
    return result;
  }

  bool is_reason(const TensorView& output) const {
    return !signature_.reason_fields.empty() && !signature_.named_values.empty() && output.spec->name == kReasonOutput &&
           output.spec->dtype == DType::kFloat32 &&
           output.bytes.size() == (kReasonHeadSize + signature_.reason_fields.size()) * sizeof(float);
  }

  // REQUIRES: is_reason(output).
  void add_reason(const TensorView& output, OutputArrays& result) const {
    const std::vector<std::string>& fields = signature_.reason_fields;
    const std::vector<float> numbers = values_of<float>(output);
    for (std::size_t i = 0; i < fields.size(); ++i)
      result.readings.push_back({fields[i], to_float_digits(numbers[kReasonHeadSize + i])});
    const ReasonHead head = values_of<ReasonHead>({output.spec, output.bytes.first(sizeof(ReasonHead))}).front();
    const auto is_index = [](float number, std::size_t count) { return number >= 0 && number < static_cast<float>(count); };
    if (!is_index(head.check, kReasonCheckNames.size()) || !is_index(head.field, fields.size())) return;
    result.named.front().reason = {.field = fields[static_cast<std::size_t>(head.field)],
                                   .check = std::string(kReasonCheckNames.at(static_cast<std::size_t>(head.check))),
                                   .value = to_float_digits(head.value),
                                   .low = to_float_digits(head.low),
                                   .high = to_float_digits(head.high)};
  }

  const ModelSignature& signature_;
  const std::span<const TensorView> outputs_;
  const std::span<const SeenPicture> pictures_;
};

}  // namespace

std::vector<SeenPicture> seen_pictures(const ModelSignature& signature, const std::vector<Tensor>& inputs) {
  if (signature.image_input >= inputs.size()) return {};
  return seen_pictures_in(signature, inputs[signature.image_input].data.span());
}

std::vector<SeenPicture> seen_pictures_in(const ModelSignature& signature, std::span<const std::byte> file) {
  if (!signature.input) return {};
  const InputSection& section = *signature.input;
  std::vector<PackedPicture> files{{.bytes = file}};
  if (section.batch > 1) {
    auto packed = unpack_pictures(file, section.batch);
    if (!packed) return {};
    files = std::move(*packed);
  }
  std::vector<SeenPicture> pictures;
  for (const PackedPicture& one : files) {
    const auto info = image_info(one.bytes);
    const int orientation = applied_orientation(section, one.bytes);
    if (!info) return {};
    const bool turned = orientation >= 5;
    const std::uint32_t width = turned ? info->height : info->width;
    const std::uint32_t height = turned ? info->width : info->height;
    pictures.push_back({.width = width,
                        .height = height,
                        .frame = picture_frame(section, width, height),
                        .orientation = orientation,
                        .bytes = one.bytes});
  }
  return pictures;
}

ModelResult decode_result(const ModelSignature& signature, std::span<const TensorView> outputs,
                          std::span<const SeenPicture> pictures) {
  return ResultDecoder(signature, outputs, pictures).decode();
}

ModelResult decode_result(const ModelSignature& signature, const std::vector<Tensor>& outputs,
                          std::span<const SeenPicture> pictures) {
  std::vector<TensorView> views;
  for (const Tensor& output : outputs) views.push_back(view(output));
  return ResultDecoder(signature, views, pictures).decode();
}

}  // namespace tideline
