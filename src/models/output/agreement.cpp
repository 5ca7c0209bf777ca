#include "models/output/agreement.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>
#include <limits>
#include <map>
#include <numeric>

#include "core/tensor/half.h"
#include "core/tensor/strings.h"
#include "models/output/box_matches.h"

namespace tideline {
namespace {

constexpr double kSameMaskOverlap = 0.9;
constexpr double kSameCosine = 0.99;
constexpr double kSameValueShare = 1e-3;
// Floats of 16 bits round by more than that.
constexpr double kSameHalfShare = 1e-2;
constexpr double kSameBfloatShare = 5e-2;
// Of a normal distribution, 95 % lie within this many deviations.
constexpr double kNormalQuantile = 1.959963984540054;

using Numbers = std::vector<double>;

template <class T, class Convert = std::identity>
Numbers numbers_as(std::span<const std::byte> bytes, Convert convert = {}) {
  Numbers numbers(bytes.size() / sizeof(T));
  for (std::size_t i = 0; i < numbers.size(); ++i) {
    T value{};
    std::memcpy(&value, bytes.data() + i * sizeof value, sizeof value);
    numbers[i] = static_cast<double>(convert(value));
  }
  return numbers;
}

// Elements that are no numbers, such as strings, are read as their bytes.
Numbers numbers_in(const TensorView& tensor) {
  switch (tensor.spec->dtype) {
    case DType::kFloat32: return numbers_as<float>(tensor.bytes);
    case DType::kFloat64: return numbers_as<double>(tensor.bytes);
    case DType::kFloat16: return numbers_as<std::uint16_t>(tensor.bytes, float_from_float16);
    case DType::kBfloat16: return numbers_as<std::uint16_t>(tensor.bytes, float_from_bfloat16);
    case DType::kInt8: return numbers_as<std::int8_t>(tensor.bytes);
    case DType::kInt16: return numbers_as<std::int16_t>(tensor.bytes);
    case DType::kInt32: return numbers_as<std::int32_t>(tensor.bytes);
    case DType::kInt64: return numbers_as<std::int64_t>(tensor.bytes);
    case DType::kUint16: return numbers_as<std::uint16_t>(tensor.bytes);
    case DType::kUint32: return numbers_as<std::uint32_t>(tensor.bytes);
    case DType::kUint64: return numbers_as<std::uint64_t>(tensor.bytes);
    default: return numbers_as<std::uint8_t>(tensor.bytes);
  }
}

bool has_fractions(DType dtype) {
  return dtype == DType::kFloat32 || dtype == DType::kFloat64 || dtype == DType::kFloat16 || dtype == DType::kBfloat16;
}

// One axis of a tensor: `size` elements that lie `step` apart.
struct Dimension {
  std::size_t size = 1;
  std::size_t step = 1;
};

// The axes behind the batch that are longer than 1, the last first. None if the shape does not fit the count.
std::vector<Dimension> long_axes(const TensorSpec& spec, std::size_t count) {
  std::vector<Dimension> axes;
  std::size_t step = 1;
  for (std::size_t i = spec.shape.size(); i-- > (spec.shape.size() > 1 ? 1 : 0);) {
    const auto size = static_cast<std::size_t>(spec.shape[i]);
    if (spec.shape[i] < 1 || size > count / step) return {};
    if (size > 1) axes.push_back({size, step});
    step *= size;
  }
  return count % step == 0 ? axes : std::vector<Dimension>();
}

// The one along which the scores are probabilities. Otherwise the last, or of a mask the shorter of the outer two. A mask of
// two dimensions has one score for each pixel.
Dimension class_axis(const TensorView& scores, ResultType type) {
  constexpr double kSumTolerance = 0.02;
  const Numbers numbers = numbers_in(scores);
  const std::vector<Dimension> axes = long_axes(*scores.spec, numbers.size());
  if (axes.empty()) return {};
  const auto has_probabilities = [&](const Dimension& axis) {
    for (std::size_t first = 0; first < numbers.size(); ++first) {
      if (first / axis.step % axis.size != 0) continue;
      double sum = 0;
      for (std::size_t i = 0; i < axis.size; ++i) sum += numbers[first + i * axis.step];
      if (!(std::abs(sum - 1) <= kSumTolerance)) return false;
    }
    return true;
  };
  if (const auto found = std::ranges::find_if(axes, has_probabilities); found != axes.end()) return *found;
  if (type != ResultType::kMasks) return axes.front();
  if (axes.size() < 3) return {};
  return axes.front().size < axes.back().size ? axes.front() : axes.back();
}

// The best class at each position; -1 where no score is a number. A single score is compared with `threshold`.
Numbers best_classes(const Numbers& scores, const Dimension& axis, double threshold) {
  Numbers classes;
  for (std::size_t first = 0; first < scores.size(); ++first) {
    if (first / axis.step % axis.size != 0) continue;
    double best = axis.size == 1 ? threshold : -std::numeric_limits<double>::infinity(), found = axis.size == 1 ? 0 : -1;
    for (std::size_t i = 0; i < axis.size; ++i)
      if (const double score = scores[first + i * axis.step]; score > best) {
        best = score;
        found = axis.size == 1 ? 1 : static_cast<double>(i);
      }
    classes.push_back(found);
  }
  return classes;
}

// As text the strings' bytes, with a separator between them. Otherwise one number for each string: a hash that a double holds.
Numbers labels_in_strings(const TensorView& tensor, ResultType type) {
  constexpr double kSeparator = -1;
  constexpr std::uint64_t kExactMask = (std::uint64_t{1} << std::numeric_limits<double>::digits) - 1;
  const auto strings = strings_of(tensor);
  if (!strings) return numbers_in(tensor);
  Numbers labels;
  for (const std::string_view& string : *strings) {
    if (type != ResultType::kText) {
      labels.push_back(static_cast<double>(std::hash<std::string_view>()(string) & kExactMask));
      continue;
    }
    if (&string != strings->data()) labels.push_back(kSeparator);
    for (const char byte : string) labels.push_back(static_cast<unsigned char>(byte));
  }
  return labels;
}

// The classes, pixels' classes or characters of both tensors. Scores are read as the reference suggests.
std::array<Numbers, 2> labels_in(const ResultPart& part, const TensorView& reference, const TensorView& result) {
  if (reference.spec->dtype == DType::kString && result.spec->dtype == DType::kString)
    return {labels_in_strings(reference, part.type), labels_in_strings(result, part.type)};
  std::array<Numbers, 2> both{numbers_in(reference), numbers_in(result)};
  // Quantised classifiers return their scores as bytes; `threshold` makes bytes of 0 and 1.
  const bool is_probability = std::ranges::all_of(both[0], [](double value) { return value >= 0 && value <= 1; });
  const bool has_bytes = reference.spec->dtype == DType::kUint8 || reference.spec->dtype == DType::kInt8;
  if (has_fractions(reference.spec->dtype) || (has_bytes && !is_probability && part.type == ResultType::kClasses)) {
    const double threshold = is_probability ? 0.5 : 0;
    const Dimension axis = class_axis(reference, part.type);
    const bool is_alike = reference.spec->shape == result.spec->shape && both[0].size() == both[1].size();
    return {best_classes(both[0], axis, threshold),
            best_classes(both[1], is_alike ? axis : class_axis(result, part.type), threshold)};
  }
  for (Numbers& labels : both) {
    std::size_t kept = 0;
    for (std::size_t i = 0; i < labels.size(); i += std::max(part.ranks, 1U)) labels[kept++] = labels[i];
    labels.resize(kept);
  }
  return both;
}

double class_agreement(const ResultPart& part, const TensorView& reference, const TensorView& result) {
  const auto [expected, found] = labels_in(part, reference, result);
  if (expected == found) return 1;
  // Flags are one result together.
  if (element_bytes(reference.spec->dtype) == 1) return 0;
  std::size_t equal = 0;
  for (std::size_t i = 0; i < std::min(expected.size(), found.size()); ++i) equal += expected[i] == found[i] ? 1 : 0;
  return static_cast<double>(equal) / static_cast<double>(std::max(expected.size(), found.size()));
}

// Intersection over union. Class 0 is left out: it is usually the background, and its wrong pixels count against another class.
// REQUIRES: equal sizes.
std::map<double, double> mask_overlaps(const Numbers& expected, const Numbers& found) {
  struct Pixels {
    double both = 0, either = 0;
  };
  std::map<double, Pixels> by_class;
  for (std::size_t i = 0; i < expected.size(); ++i) {
    if (expected[i] == 0 && found[i] == 0) continue;
    ++by_class[expected[i]].either;
    ++(expected[i] == found[i] ? by_class[found[i]].both : by_class[found[i]].either);
  }
  by_class.erase(0);
  std::map<double, double> overlaps;
  for (const auto& [label, pixels] : by_class) overlaps[label] = pixels.both / pixels.either;
  return overlaps;
}

double mask_agreement(const ResultPart& part, const TensorView& reference, const TensorView& result) {
  const auto [expected, found] = labels_in(part, reference, result);
  if (expected.size() != found.size()) return 0;
  const std::map<double, double> overlaps = mask_overlaps(expected, found);
  double sum = 0;
  for (const auto& [label, overlap] : overlaps) sum += overlap;
  return overlaps.empty() ? 1 : sum / static_cast<double>(overlaps.size());
}

double mean_cosine(const TensorView& reference, const TensorView& result) {
  const Numbers expected = numbers_in(reference), found = numbers_in(result);
  if (expected.size() != found.size()) return 0;
  if (expected == found) return 1;
  const std::vector<Dimension> axes = long_axes(*reference.spec, expected.size());
  const std::size_t width = axes.empty() ? expected.size() : axes.front().size;
  double sum = 0;
  for (std::size_t first = 0; first < expected.size(); first += width) {
    double product = 0, left = 0, right = 0;
    for (std::size_t i = first; i < first + width; ++i) {
      product += expected[i] * found[i];
      left += expected[i] * expected[i];
      right += found[i] * found[i];
    }
    // A row that is no number, or zero on one side only, has nothing in common with the other.
    const double cosine = left == 0 && right == 0 ? 1 : product / std::sqrt(left * right);
    sum += cosine > 0 ? std::min(cosine, 1.0) : 0;
  }
  return sum * static_cast<double>(width) / static_cast<double>(expected.size());
}

// Levenshtein's.
std::size_t edit_distance(const Numbers& a, const Numbers& b) {
  std::vector<std::size_t> row(b.size() + 1);
  std::iota(row.begin(), row.end(), std::size_t{0});
  for (const double character : a) {
    std::size_t diagonal = row[0]++;
    for (std::size_t i = 0; i < b.size(); ++i) {
      const std::size_t replaced = diagonal + (character == b[i] ? 0 : 1);
      diagonal = row[i + 1];
      row[i + 1] = std::min({replaced, row[i] + 1, diagonal + 1});
    }
  }
  return row.back();
}

Numbers values_in(const ResultPart& part, const TensorView& tensor) {
  return part.value ? Numbers{value_in(*part.value, {&tensor, 1})} : numbers_in(tensor);
}

bool has_same_values(const ResultPart& part, const TensorView& a, const TensorView& b) {
  const DType dtype = a.spec->dtype;
  if (dtype != b.spec->dtype || a.spec->shape != b.spec->shape) return false;
  if (!has_fractions(dtype)) return std::ranges::equal(a.bytes, b.bytes);
  const Numbers left = values_in(part, a), right = values_in(part, b);
  if (part.value && part.value->is_alert(left[0]) != part.value->is_alert(right[0])) return false;
  double largest = 0;
  for (const double value : left) largest = std::max(largest, std::isfinite(value) ? std::abs(value) : 0);
  const double share = dtype == DType::kFloat16 ? kSameHalfShare : dtype == DType::kBfloat16 ? kSameBfloatShare : kSameValueShare;
  return std::ranges::equal(left, right, [&](double x, double y) {
    return x == y || std::abs(x - y) <= share * largest || (std::isnan(x) && std::isnan(y));
  });
}

bool is_same_part(const ResultPart& part, const TensorView& a, const TensorView& b) {
  switch (part.type) {
    case ResultType::kClasses:
    case ResultType::kText: {
      const auto [left, right] = labels_in(part, a, b);
      return left == right;
    }
    case ResultType::kBoxes: return has_same_boxes(a, b);
    case ResultType::kMasks: return mask_agreement(part, a, b) >= kSameMaskOverlap;
    case ResultType::kEmbeddings: return mean_cosine(a, b) >= kSameCosine;
    case ResultType::kValues: break;
  }
  return has_same_values(part, a, b);
}

// The 97.5 % quantile of Student's t; from 5 degrees of freedom on by two terms of its series, which are within 1 %.
double student_quantile(std::size_t freedom) {
  constexpr std::array kFirst{12.706, 4.303, 3.182, 2.776};
  if (freedom <= kFirst.size()) return kFirst[freedom - 1];
  const double z = kNormalQuantile, n = static_cast<double>(freedom);
  return z + (std::pow(z, 3) + z) / (4 * n) + (5 * std::pow(z, 5) + 16 * std::pow(z, 3) + 3 * z) / (96 * n * n);
}

}  // namespace

bool says_the_same(const ResultParts& parts, std::span<const TensorView> a, std::span<const TensorView> b) {
  if (a.size() != b.size()) return false;
  // An early exit has only one of the model's outputs.
  const auto is_same = [&](const ResultPart& part) {
    return part.tensor >= a.size() || is_same_part(part, a[part.tensor], b[part.tensor]);
  };
  return parts.empty() ? std::ranges::all_of(parts_of({}, a.size()), is_same) : std::ranges::all_of(parts, is_same);
}

EstimatedShare estimate_share(double value, double count) {
  if (count <= 0) return {.value = value};
  const double z2 = kNormalQuantile * kNormalQuantile / count, middle = (value + z2 / 2) / (1 + z2);
  const double half = std::sqrt(z2 * value * (1 - value) + z2 * z2 / 4) / (1 + z2);
  return {value, std::clamp(middle - half, 0.0, value), std::clamp(middle + half, value, 1.0)};
}

Agreement::Loss Agreement::loss_of(const TensorView& reference, const TensorView& result) const {
  switch (part_.type) {
    case ResultType::kClasses: return {1 - class_agreement(part_, reference, result), 1};
    case ResultType::kMasks: return {1 - mask_agreement(part_, reference, result), 1};
    case ResultType::kEmbeddings: return {1 - mean_cosine(reference, result), 1};
    case ResultType::kBoxes: {
      const BoxMatches matches = match_boxes(reference, result);
      return {static_cast<double>(matches.boxes - matches.matched) / 2, static_cast<double>(matches.boxes) / 2};
    }
    case ResultType::kText: {
      const auto [expected, found] = labels_in(part_, reference, result);
      return {static_cast<double>(edit_distance(expected, found)), static_cast<double>(std::max(expected.size(), found.size()))};
    }
    case ResultType::kValues: break;
  }
  Numbers expected = values_in(part_, reference), found = values_in(part_, result);
  expected.resize(std::max(expected.size(), found.size()));
  found.resize(expected.size());
  Loss loss;
  for (std::size_t i = 0; i < expected.size(); ++i) {
    // Attention masks hold infinities by design.
    if (!std::isfinite(expected[i])) continue;
    loss.total += expected[i] * expected[i];
    loss.lost += (expected[i] - found[i]) * (expected[i] - found[i]);
  }
  return loss;
}

std::map<std::int64_t, Agreement::Loss> Agreement::losses_by_class(const TensorView& reference, const TensorView& result) const {
  std::map<std::int64_t, Loss> losses;
  if (part_.type != ResultType::kClasses && part_.type != ResultType::kMasks) return losses;
  const auto [expected, found] = labels_in(part_, reference, result);
  if (expected.size() != found.size()) return losses;
  if (part_.type == ResultType::kMasks) {
    for (const auto& [label, overlap] : mask_overlaps(expected, found)) losses[std::llround(label)] = {1 - overlap, 1};
    return losses;
  }
  for (std::size_t i = 0; i < expected.size(); ++i) {
    Loss& loss = losses[std::llround(expected[i])];
    loss = {loss.lost + (expected[i] == found[i] ? 0 : 1), loss.total + 1};
  }
  return losses;
}

void Agreement::add(std::span<const TensorView> reference, std::span<const TensorView> result) {
  samples_.push_back(loss_of(reference[part_.tensor], result[part_.tensor]));
}

bool Agreement::is_empty() const {
  return std::ranges::all_of(samples_, [](const Loss& sample) { return sample.total == 0; });
}

EstimatedShare Agreement::estimate(double width) const {
  Loss sum;
  for (const Loss& sample : samples_) sum = {sum.lost + sample.lost, sum.total + sample.total};
  if (sum.total == 0) return {.value = sum.lost == 0 ? 1.0 : 0.0};
  const double ratio = sum.lost / sum.total, count = static_cast<double>(samples_.size());
  if (!std::isfinite(ratio)) return {0, 0, 0};
  // The variance of a ratio of sums, to first order.
  double variance = 0;
  for (const Loss& sample : samples_) variance += std::pow((sample.lost - ratio * sample.total) / sum.total, 2);
  variance *= count / std::max(count - 1, 1.0);
  if (part_.type == ResultType::kClasses || part_.type == ResultType::kBoxes || part_.type == ResultType::kText) {
    // The boxes or characters of one sample fail together, so they count as many independent trials as their variance shows.
    const double trials = variance > 0 ? ratio * (1 - ratio) / variance : count;
    return estimate_share(1 - ratio, std::min(std::max(trials, count), sum.total) / (width * width));
  }
  const auto agreement = [&](double lost) {
    lost = std::clamp(lost, 0.0, 1.0);
    return 1 - (part_.type == ResultType::kValues ? std::sqrt(lost) : lost);
  };
  if (samples_.size() < 2) return {.value = agreement(ratio)};
  const double half = width * student_quantile(samples_.size() - 1) * std::sqrt(variance);
  return {agreement(ratio), agreement(ratio + half), agreement(ratio - half)};
}

}  // namespace tideline
