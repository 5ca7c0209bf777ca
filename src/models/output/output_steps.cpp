#include "models/output/output_steps.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <limits>
#include <numeric>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "models/output/box_checks.h"
#include "models/output/boxes.h"
#include "models/output/ctc.h"
#include "models/output/floats.h"
#include "models/output/text_boxes.h"

namespace tideline {
namespace {

constexpr std::int64_t kBoxNumbers = sizeof(Box) / sizeof(float);
constexpr std::int64_t kTextNumbers = sizeof(TextBox) / sizeof(float);

Error refused(OutputKind kind, std::string_view why) {
  return Error{ErrorCode::kInvalidArgument, fmt::format("the step '{}' {}", to_string(kind), why)};
}

// The position of the axis in a shape whose rank is known.
Result<std::size_t> axis_of(const OutputStep& step, const TensorSpec& in) {
  const auto rank = static_cast<std::int64_t>(in.shape.size());
  const std::int64_t axis = step.axis < 0 ? step.axis + rank : step.axis;
  if (axis < 0 || axis >= rank)
    return refused(step.kind, fmt::format("works along axis {}, which {} does not have", step.axis, describe(in)));
  return static_cast<std::size_t>(axis);
}

Status check_only(const OutputStep& step, std::span<const TensorSpec> in) {
  if (in.size() != 1) return refused(step.kind, fmt::format("reads one tensor, found {}: name it with output.tensor", in.size()));
  if (!is_float(in[0].dtype)) return refused(step.kind, fmt::format("reads float32 or float16, found {}", describe(in[0])));
  return {};
}

// Where the classes rather lie when there is one number along the axis: [1, 1000, 1, 1] is what networks without a last reshape
// have. Empty: nowhere else.
std::string other_axis(const TensorSpec& in, std::size_t axis) {
  if (in.shape[axis] != 1) return "";
  for (std::size_t other = in.shape.size() - 1; other > 0; --other)
    if (in.shape[other] > 1) return fmt::format(": set `axis: {}`", other);
  return "";
}

Error too_few(const OutputStep& step, const TensorSpec& in, std::size_t axis) {
  return refused(step.kind,
                 fmt::format("has one number to choose from along axis {} of {}{}", axis, describe(in), other_axis(in, axis)));
}

Result<std::vector<TensorSpec>> topk_specs(const OutputStep& step, const TensorSpec& in) {
  if (!has_rank(in.shape)) return std::vector<TensorSpec>{{"", DType::kFloat32, in.shape}, {"", DType::kInt64, in.shape}};
  if (in.shape.empty()) return refused(step.kind, "needs a dimension to choose from, found a single number");
  TIDELINE_TRY(const std::size_t axis, axis_of(step, in));
  if (in.shape[axis] != kUnknownDim && in.shape[axis] < step.k)
    return refused(step.kind, fmt::format("has k = {}, but {} dimension of {} is smaller{}", step.k,
                                          step.axis == -1 ? "the last" : "that", describe(in), other_axis(in, axis)));
  if (!other_axis(in, axis).empty()) return too_few(step, in, axis);
  if (std::any_of(in.shape.begin() + static_cast<std::ptrdiff_t>(axis) + 1, in.shape.end(),
                  [](std::int64_t dim) { return dim > 1; }))
    return refused(step.kind,
                   fmt::format("chooses along the last dimension that is not 1, not along axis {} of {}", axis, describe(in)));
  std::vector<std::int64_t> shape = in.shape;
  shape[axis] = step.k;
  return std::vector<TensorSpec>{{"", DType::kFloat32, shape}, {"", DType::kInt64, shape}};
}

// Rows of so many pictures, at most `most` of each.
std::vector<TensorSpec> rows_specs(std::int64_t pictures, std::int64_t most, std::int64_t numbers, OpenSizes open) {
  if (pictures == kUnknownDim) return {{"", DType::kFloat32, {kUnknownRank}}};
  if (open == OpenSizes::kUnknown) most = kUnknownDim;
  if (pictures == 1) return {{"", DType::kFloat32, {most, numbers}}};
  return {{"", DType::kFloat32, {pictures, most, numbers}}};
}

Result<std::vector<TensorSpec>> box_specs(const OutputStep& step, std::span<const TensorSpec> in, OpenSizes open) {
  const bool is_finished = step.format == BoxFormat::kDetections;
  for (const TensorSpec& spec : in)
    if (!is_float(spec.dtype) && !(is_finished && is_whole(spec.dtype)))
      return refused(step.kind, fmt::format("reads float32 or float16, found {}", describe(spec)));
  TIDELINE_TRY(const HeadShape heads, head_shape(step, in));
  auto most = static_cast<std::int64_t>(step.candidates > 0 ? step.candidates : kAllCandidates);
  // How many boxes a network has finished may differ from picture to picture, whatever one of them had.
  if (!is_finished && heads.rows != kUnknownDim && heads.classes != kUnknownDim)
    most = std::min(most, heads.rows * (step.every_class ? heads.classes : 1));
  return rows_specs(heads.pictures, most, kBoxNumbers, open);
}

Result<std::vector<TensorSpec>> nms_specs(const OutputStep& step, const TensorSpec& in, OpenSizes open) {
  const std::size_t rank = in.shape.size();
  if (in.dtype != DType::kFloat32 || (has_rank(in.shape) && (rank < 2 || rank > 3 || in.shape.back() != kBoxNumbers)))
    return refused(step.kind, fmt::format("reads boxes, float32[?,{0}] or for several images float32[?,?,{0}], found {1}",
                                          kBoxNumbers, describe(in)));
  if (!has_rank(in.shape)) return std::vector<TensorSpec>{in};
  const std::int64_t pictures = rank == 3 ? in.shape[0] : 1;
  const std::int64_t candidates = in.shape[rank - 2];
  auto most = static_cast<std::int64_t>(boxes_max_of(step));
  if (candidates != kUnknownDim) most = std::min(most, candidates);
  return rows_specs(pictures, most, kBoxNumbers, open);
}

// [pictures,1,h,w], [pictures,h,w] or [h,w].
Result<std::vector<TensorSpec>> text_specs(const OutputStep& step, const TensorSpec& in, OpenSizes open) {
  const std::size_t rank = in.shape.size();
  const bool fits = has_rank(in.shape) && rank >= 2 && rank <= 4 && (rank < 4 || in.shape[1] == 1 || in.shape[1] == kUnknownDim);
  if (has_rank(in.shape) && !fits)
    return refused(step.kind, fmt::format("reads maps of probabilities, [images,1,height,width], found {}", describe(in)));
  if (fits && in.shape[rank - 1] > 0 && in.shape[rank - 2] > 0 &&
      (in.shape[rank - 1] > limits::kImageSideMax || in.shape[rank - 2] > limits::kImageSideMax ||
       static_cast<std::uint64_t>(in.shape[rank - 1]) * static_cast<std::uint64_t>(in.shape[rank - 2]) >
           limits::kTextMapPixelsMax))
    return refused(step.kind, fmt::format("reads maps of at most {} pixels, {} a side, found {}", limits::kTextMapPixelsMax,
                                          limits::kImageSideMax, describe(in)));
  const std::int64_t pictures = !has_rank(in.shape) ? kUnknownDim : rank > 2 ? in.shape[0] : 1;
  return rows_specs(pictures, static_cast<std::int64_t>(boxes_max_of(step)), kTextNumbers, open);
}

// [1,positions,classes], [positions,1,classes] or [positions,classes].
Result<std::vector<TensorSpec>> ctc_specs(const OutputStep& step, const TensorSpec& in, OpenSizes open) {
  std::int64_t most = kUnknownDim;
  if (has_rank(in.shape)) {
    const std::size_t rank = in.shape.size();
    if (rank < 2 || rank > 3 || (rank == 3 && in.shape[0] > 1 && in.shape[1] > 1) || in.shape.back() == 0 || in.shape.back() == 1)
      return refused(step.kind, fmt::format("reads one line of text, [1,positions,classes], found {}", describe(in)));
    if (open == OpenSizes::kLargest) most = rank == 3 && in.shape[0] <= 1 ? in.shape[1] : in.shape[0];
  }
  return std::vector<TensorSpec>{{"", DType::kFloat32, {most}}, {"", DType::kInt64, {most}}};
}

// Numbers of an answer as a tensor.
template <typename T>
Tensor tensor_of(DType dtype, std::vector<std::int64_t> shape, std::span<const T> values) {
  Buffer data = Buffer::copy_of(std::as_bytes(values));
  return {{"", dtype, std::move(shape)}, std::move(data)};
}

// The values along one axis: `outer` times `inner` rows of `length` numbers that lie `inner` apart.
struct Axis {
  std::size_t outer = 1;
  std::size_t length = 0;
  std::size_t inner = 1;
  std::size_t first(std::size_t o, std::size_t i) const { return o * length * inner + i; }
};
Axis axis_at(const std::vector<std::int64_t>& shape, std::size_t axis) {
  Axis result{.length = static_cast<std::size_t>(shape[axis])};
  for (std::size_t i = 0; i < axis; ++i) result.outer *= static_cast<std::size_t>(shape[i]);
  for (std::size_t i = axis + 1; i < shape.size(); ++i) result.inner *= static_cast<std::size_t>(shape[i]);
  return result;
}

Result<Tensor> softmax(const OutputStep& step, const TensorSpec& spec, std::span<const float> values) {
  TIDELINE_TRY(const std::size_t position, axis_of(step, spec));
  const Axis axis = axis_at(spec.shape, position);
  std::vector<float> made(values.size());
  for (std::size_t o = 0; o < axis.outer; ++o)
    for (std::size_t i = 0; i < axis.inner; ++i) {
      const std::size_t first = axis.first(o, i);
      float largest = -std::numeric_limits<float>::infinity();
      for (std::size_t k = 0; k < axis.length; ++k) largest = std::max(largest, values[first + k * axis.inner]);
      float sum = 0;
      for (std::size_t k = 0; k < axis.length; ++k) {
        const std::size_t at = first + k * axis.inner;
        made[at] = std::exp(values[at] - largest);
        sum += made[at];
      }
      for (std::size_t k = 0; k < axis.length; ++k) made[first + k * axis.inner] /= sum;
    }
  return tensor_of<float>(DType::kFloat32, spec.shape, made);
}

Result<Tensor> argmax(const OutputStep& step, const TensorSpec& spec, std::span<const float> values) {
  TIDELINE_TRY(const std::size_t position, axis_of(step, spec));
  const Axis axis = axis_at(spec.shape, position);
  std::vector<std::int64_t> made;
  made.reserve(axis.outer * axis.inner);
  for (std::size_t o = 0; o < axis.outer; ++o)
    for (std::size_t i = 0; i < axis.inner; ++i) {
      std::int64_t best = -1;
      float largest = 0;
      for (std::size_t k = 0; k < axis.length; ++k) {
        const float value = values[axis.first(o, i) + k * axis.inner];
        if (std::isnan(value) || (best >= 0 && !(value > largest))) continue;
        best = static_cast<std::int64_t>(k);
        largest = value;
      }
      made.push_back(best);
    }
  std::vector<std::int64_t> shape = spec.shape;
  shape.erase(shape.begin() + static_cast<std::ptrdiff_t>(position));
  return tensor_of<std::int64_t>(DType::kInt64, std::move(shape), made);
}

// `axis`: no dimension behind it is longer than 1.
std::vector<Tensor> topk(const OutputStep& step, const TensorSpec& spec, std::size_t axis, std::span<const float> values) {
  const auto length = static_cast<std::size_t>(spec.shape[axis]);
  std::vector<float> best;
  std::vector<std::int64_t> indices;
  std::vector<std::int64_t> order;
  for (std::size_t row = 0; length > 0 && row < values.size() / length; ++row) {
    const float* const numbers = values.data() + row * length;
    order.clear();
    for (std::size_t i = 0; i < length; ++i)
      if (!std::isnan(numbers[i])) order.push_back(static_cast<std::int64_t>(i));
    const std::size_t count = std::min<std::size_t>(step.k, order.size());
    std::partial_sort(order.begin(), order.begin() + static_cast<std::ptrdiff_t>(count), order.end(),
                      [&](std::int64_t a, std::int64_t b) { return numbers[a] != numbers[b] ? numbers[a] > numbers[b] : a < b; });
    for (std::size_t i = 0; i < step.k; ++i) {
      const bool is_listed = i < count && (i == 0 || step.score == 0 || numbers[order[i]] >= static_cast<float>(step.score));
      indices.push_back(is_listed ? order[i] : -1);
      best.push_back(i < count ? numbers[order[i]] : std::numeric_limits<float>::quiet_NaN());
    }
  }
  std::vector<std::int64_t> shape = spec.shape;
  shape[axis] = step.k;
  std::vector<Tensor> made;
  made.push_back(tensor_of<float>(DType::kFloat32, shape, best));
  made.push_back(tensor_of<std::int64_t>(DType::kInt64, shape, indices));
  return made;
}

Result<std::vector<Box>> nms(const OutputStep& step, const TensorView& in, std::uint64_t& comparisons) {
  TIDELINE_TRY(const Floats floats, Floats::of(in));
  std::vector<Box> candidates(floats.values().size() / kBoxNumbers);
  if (!candidates.empty())
    std::memcpy(static_cast<void*>(candidates.data()), floats.values().data(), candidates.size() * sizeof(Box));
  std::erase_if(candidates, [](const Box& box) { return box.label == kMissing; });
  return suppress(candidates, step, comparisons);
}

Result<std::vector<TextBox>> text_boxes(const OutputStep& step, const TensorView& in) {
  TIDELINE_TRY(const Floats floats, Floats::of(in));
  const std::vector<std::int64_t>& shape = in.spec->shape;
  const auto wrong = std::find_if(floats.values().begin(), floats.values().end(),
                                  [](float value) { return std::isfinite(value) && !is_score(value); });
  if (wrong != floats.values().end())
    return refused(step.kind, fmt::format("reads probabilities, found {:.3g} in {}: put the step 'sigmoid' before it", *wrong,
                                          describe(*in.spec)));
  return find_text(step, floats.values(), static_cast<std::uint32_t>(shape.back()),
                   static_cast<std::uint32_t>(shape[shape.size() - 2]));
}

// One picture of a batch: the part of each tensor that is its own, with a first dimension of 1.
class OfPicture {
 public:
  // REQUIRES: 0 < pictures = the first dimension of every tensor, and their bytes fit their shapes.
  OfPicture(std::span<const TensorView> in, std::size_t picture, std::size_t pictures) {
    specs_.reserve(in.size());
    for (const TensorView& tensor : in) {
      specs_.push_back(*tensor.spec);
      specs_.back().shape[0] = 1;
      const std::size_t bytes = tensor.bytes.size() / pictures;
      views_.push_back({&specs_.back(), tensor.bytes.subspan(picture * bytes, bytes)});
    }
  }
  OfPicture(const OfPicture&) = delete;
  OfPicture& operator=(const OfPicture&) = delete;
  std::span<const TensorView> views() const { return views_; }

 private:
  std::vector<TensorSpec> specs_;
  std::vector<TensorView> views_;
};

// What `make` finds on each of the pictures.
template <typename Row>
Result<Tensor> each_picture(std::span<const TensorView> in, std::size_t pictures, auto make) {
  constexpr std::size_t kNumbers = sizeof(Row) / sizeof(float);
  if (pictures == 1) {
    TIDELINE_TRY(const std::vector<Row> rows, make(in));
    return tensor_of(DType::kFloat32, {static_cast<std::int64_t>(rows.size()), kNumbers}, std::as_bytes(std::span(rows)));
  }
  std::vector<std::vector<Row>> found;
  std::size_t most = 0;
  for (std::size_t picture = 0; picture < pictures; ++picture) {
    const OfPicture one(in, picture, pictures);
    TIDELINE_TRY(std::vector<Row> rows, make(one.views()));
    most = std::max(most, rows.size());
    found.push_back(std::move(rows));
  }
  std::vector<float> made(pictures * most * kNumbers, kMissing);
  for (std::size_t picture = 0; picture < pictures; ++picture)
    if (!found[picture].empty())
      std::memcpy(&made[picture * most * kNumbers], found[picture].data(), found[picture].size() * sizeof(Row));
  return tensor_of<float>(DType::kFloat32,
                          {static_cast<std::int64_t>(pictures), static_cast<std::int64_t>(most), std::int64_t{kNumbers}}, made);
}

// Boxes of every kind.
Result<Tensor> find_boxes(const OutputStep& step, std::span<const TensorView> in) {
  // What the slices of a batch rest on.
  for (const TensorView& tensor : in) {
    TIDELINE_TRY(const Bytes bytes, byte_size(tensor.spec->dtype, tensor.spec->shape));
    if (bytes != tensor.bytes.size())
      return refused(step.kind, fmt::format("got {} bytes for {}", tensor.bytes.size(), describe(*tensor.spec)));
  }
  if (step.kind == OutputKind::kBoxes) {
    std::vector<TensorSpec> specs;
    for (const TensorView& tensor : in) specs.push_back(*tensor.spec);
    TIDELINE_TRY(const HeadShape heads, head_shape(step, specs));
    return each_picture<Box>(in, static_cast<std::size_t>(heads.pictures),
                             [&](std::span<const TensorView> one) { return decode_boxes(step, one); });
  }
  const std::vector<std::int64_t>& shape = in[0].spec->shape;
  const std::size_t pictures = shape.size() > 2 ? static_cast<std::size_t>(shape[0]) : 1;
  std::uint64_t comparisons = 0;
  if (step.kind == OutputKind::kNms)
    return each_picture<Box>(in, pictures, [&](std::span<const TensorView> one) { return nms(step, one[0], comparisons); });
  return each_picture<TextBox>(in, pictures, [&](std::span<const TensorView> one) { return text_boxes(step, one[0]); });
}

template <typename T, typename Function>
Tensor each(const TensorSpec& spec, DType dtype, std::span<const float> values, Function function) {
  std::vector<T> made(values.size());
  std::transform(values.begin(), values.end(), made.begin(), function);
  return tensor_of<T>(dtype, spec.shape, made);
}

}  // namespace

Result<std::vector<TensorSpec>> output_step_specs(const OutputStep& step, std::span<const TensorSpec> in, OpenSizes open) {
  if (step.kind == OutputKind::kBoxes) return box_specs(step, in, open);
  TIDELINE_CHECK_OK(check_only(step, in));
  const TensorSpec& only = in[0];
  switch (step.kind) {
    case OutputKind::kSigmoid: return std::vector<TensorSpec>{{"", DType::kFloat32, only.shape}};
    case OutputKind::kThreshold: return std::vector<TensorSpec>{{"", DType::kUint8, only.shape}};
    case OutputKind::kTopk: return topk_specs(step, only);
    case OutputKind::kNms: return nms_specs(step, only, open);
    case OutputKind::kTextBoxes: return text_specs(step, only, open);
    case OutputKind::kCtc: return ctc_specs(step, only, open);
    case OutputKind::kBoxes:
    case OutputKind::kSoftmax:
    case OutputKind::kArgmax: break;
  }
  const DType dtype = step.kind == OutputKind::kSoftmax ? DType::kFloat32 : DType::kInt64;
  if (!has_rank(only.shape)) return std::vector<TensorSpec>{{"", dtype, only.shape}};
  TIDELINE_TRY(const std::size_t axis, axis_of(step, only));
  if (step.kind == OutputKind::kArgmax && !other_axis(only, axis).empty()) return too_few(step, only, axis);
  std::vector<std::int64_t> shape = only.shape;
  if (step.kind == OutputKind::kArgmax) shape.erase(shape.begin() + static_cast<std::ptrdiff_t>(axis));
  return std::vector<TensorSpec>{{"", dtype, std::move(shape)}};
}

Result<std::vector<Tensor>> run_output_step(const OutputStep& step, std::span<const TensorView> in) {
  std::vector<TensorSpec> specs;
  for (const TensorView& tensor : in) specs.push_back(*tensor.spec);
  // Checks what there is; with every dimension known nothing is left open but how many boxes there will be.
  TIDELINE_TRY([[maybe_unused]] const auto made, output_step_specs(step, specs, OpenSizes::kUnknown));
  std::vector<Tensor> answer;
  if (step.kind == OutputKind::kBoxes || step.kind == OutputKind::kNms || step.kind == OutputKind::kTextBoxes) {
    TIDELINE_TRY(Tensor boxes, find_boxes(step, in));
    answer.push_back(std::move(boxes));
    return answer;
  }
  TIDELINE_TRY(const Floats floats, Floats::of(in[0]));
  const std::span<const float> values = floats.values();
  const TensorSpec& spec = specs[0];
  switch (step.kind) {
    case OutputKind::kSigmoid: answer.push_back(each<float>(spec, DType::kFloat32, values, sigmoid)); break;
    case OutputKind::kThreshold: {
      const auto least = static_cast<float>(step.value);
      answer.push_back(each<std::uint8_t>(spec, DType::kUint8, values,
                                          [least](float value) { return static_cast<std::uint8_t>(value >= least ? 1 : 0); }));
      break;
    }
    case OutputKind::kTopk: {
      TIDELINE_TRY(const std::size_t axis, axis_of(step, spec));
      return topk(step, spec, axis, values);
    }
    case OutputKind::kCtc: {
      const CtcPath path = best_ctc_path(values, static_cast<std::size_t>(spec.shape.back()), step.background);
      const auto length = static_cast<std::int64_t>(path.characters.size());
      answer.push_back(tensor_of<float>(DType::kFloat32, {length}, path.probabilities));
      answer.push_back(tensor_of<std::int64_t>(DType::kInt64, {length}, path.characters));
      break;
    }
    case OutputKind::kSoftmax: {
      TIDELINE_TRY(Tensor tensor, softmax(step, spec, values));
      answer.push_back(std::move(tensor));
      break;
    }
    case OutputKind::kArgmax: {
      TIDELINE_TRY(Tensor tensor, argmax(step, spec, values));
      answer.push_back(std::move(tensor));
      break;
    }
    case OutputKind::kBoxes:
    case OutputKind::kNms:
    case OutputKind::kTextBoxes: break;
  }
  return answer;
}

Result<std::int64_t> class_count(const OutputStep& step, std::span<const TensorSpec> in) {
  if (step.kind == OutputKind::kBoxes) {
    TIDELINE_TRY(const HeadShape heads, head_shape(step, in));
    return heads.classes;
  }
  if ((step.kind != OutputKind::kTopk && step.kind != OutputKind::kArgmax) || in.size() != 1 || !has_rank(in[0].shape))
    return kUnknownDim;
  TIDELINE_TRY(const std::size_t axis, axis_of(step, in[0]));
  return in[0].shape[axis];
}

Status check_answer(OutputKind last, std::span<const TensorView> answer) {
  const bool is_text = last == OutputKind::kTextBoxes;
  if ((!is_text && last != OutputKind::kBoxes && last != OutputKind::kNms) || answer.size() != 1) return {};
  TIDELINE_TRY(const Floats floats, Floats::of(answer[0]));
  const std::size_t numbers = is_text ? kTextNumbers : kBoxNumbers;
  const std::size_t score = is_text ? numbers - 1 : 4;
  for (std::size_t row = 0; row + numbers <= floats.values().size(); row += numbers) {
    const float value = floats.values()[row + score];
    if (value == kMissing || is_score(value)) continue;
    return refused(last, fmt::format("returned a score of {:.3g}, but scores are from 0 to 1: the model's output is read in the "
                                     "wrong format, or is wrong itself (a node runs an older tideline, which gives no details)",
                                     value));
  }
  return {};
}

std::string_view output_name(OutputKind kind, std::size_t position) {
  switch (kind) {
    case OutputKind::kTopk: return position == 0 ? "topk.values" : "topk.indices";
    case OutputKind::kCtc: return position == 0 ? "ctc.probabilities" : "ctc.characters";
    case OutputKind::kBoxes: return "candidates";
    case OutputKind::kNms: return "boxes";
    default: return to_string(kind);
  }
}

std::uint64_t output_step_flops(OutputKind kind, std::uint64_t values) {
  switch (kind) {
    case OutputKind::kSigmoid:
    case OutputKind::kSoftmax:
    case OutputKind::kBoxes: return 4 * values;
    default: return values;
  }
}

}  // namespace tideline
