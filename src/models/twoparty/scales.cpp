#include "models/twoparty/scales.h"

#include <algorithm>
#include <cmath>
#include <cstring>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/twoparty/fixed_point.h"
#include "models/twoparty/geometry.h"

namespace tideline::twoparty {
namespace {

// A copy, since a caller's bytes need not be aligned.
std::vector<float> floats_in(std::span<const std::byte> bytes) {
  std::vector<float> numbers(bytes.size() / sizeof(float));
  std::ranges::copy(bytes, std::as_writable_bytes(std::span(numbers)).begin());
  return numbers;
}

Tensor with_numbers(const TensorSpec& spec, std::span<const float> numbers) {
  return {spec, Buffer::copy_of(std::as_bytes(numbers))};
}

double peak_of(const Tensor& tensor) {
  double peak = 0;
  for (const float number : floats_in(tensor.data.span())) peak = std::max<double>(peak, std::abs(number));
  return peak;
}

double activated(Activation activation, double x) {
  if (activation == Activation::kSigmoid) return 1 / (1 + std::exp(-x));
  return activation == Activation::kTanh ? std::tanh(x) : x;
}

// The encoding is a list of 32-bit integers.
class ScalesReader {
 public:
  explicit ScalesReader(std::string_view bytes) : rest_(bytes) {}
  bool is_complete() const { return !failed_ && rest_.empty(); }

  std::int32_t number(std::int64_t least, std::int64_t most) {
    std::int32_t value = 0;
    failed_ = failed_ || rest_.size() < sizeof value;
    if (failed_) return static_cast<std::int32_t>(least);
    std::memcpy(&value, rest_.data(), sizeof value);
    rest_.remove_prefix(sizeof value);
    failed_ = value < least || value > most;
    return failed_ ? static_cast<std::int32_t>(least) : value;
  }
  std::int32_t exponent() { return number(-kExponentMax, kExponentMax); }

  Scale scale(const TensorSpec& spec) {
    const auto elements = static_cast<std::int64_t>(element_count(spec.shape));
    Scale scale{.exponents = {}, .inner = static_cast<std::uint32_t>(number(1, elements))};
    // Grows only as bytes are consumed, so a false count allocates nothing.
    for (std::int32_t count = number(1, elements); count > 0 && !failed_; --count) scale.exponents.push_back(exponent());
    return scale;
  }

 private:
  std::string_view rest_;
  bool failed_ = false;
};

}  // namespace

Scales unit_scales(const Circuit& circuit) {
  return {.inputs = std::vector<Scale>(circuit.inputs.size()),
          .outputs = std::vector<OutputScale>(circuit.outputs.size()),
          .limit = std::ilogb(kMagnitudeLimit)};
}

double input_limit(const Scales& scales) {
  std::int32_t largest = -kExponentMax;
  for (const Scale& scale : scales.inputs) largest = std::max(largest, std::ranges::max(scale.exponents));
  return std::ldexp(1.0, scales.limit - largest);
}

Result<std::vector<Tensor>> scale_inputs(const Circuit& circuit, const Scales& scales, std::span<const TensorView> inputs) {
  std::vector<Tensor> scaled;
  for (const TensorSpec& spec : circuit.inputs) {
    TIDELINE_TRY(const TensorView input, find_input(spec, inputs));
    const Scale& scale = scales.inputs[scaled.size()];
    std::vector<float> numbers = floats_in(input.bytes);
    const double limit = std::ldexp(1.0, scales.limit);
    for (std::size_t i = 0; i < numbers.size(); ++i) {
      const double number = std::ldexp(double{numbers[i]}, scale.at(i));
      // Neither the element nor its index is quoted: errors reach logs and other hosts.
      if (!(std::abs(number) <= limit && in_range(number)))
        return Error{ErrorCode::kInvalidArgument,
                     fmt::format("input '{}' has an element that is not finite or too large for fixed point; "
                                 "magnitudes up to {:g} always fit: check the input's unit, or scale it",
                                 printable(spec.name), std::ldexp(limit, -std::ranges::max(scale.exponents)))};
      numbers[i] = static_cast<float>(number);
    }
    scaled.push_back(with_numbers(spec, numbers));
  }
  return scaled;
}

Result<std::vector<Tensor>> unscale_outputs(const Circuit& circuit, const Scales& scales, std::span<const Tensor> inputs,
                                            std::span<const Tensor> outputs) {
  if (outputs.size() > scales.outputs.size() && peak_of(outputs.back()) != 0)
    return Error{ErrorCode::kInvalidArgument,
                 "a hidden value of this request is too large for fixed point, so it has no result: check the "
                 "input's unit, or scale it"};
  double input_peak = 0;
  for (const Tensor& input : inputs) input_peak = std::max(input_peak, peak_of(input));
  std::vector<Tensor> results;
  for (const OutputScale& how : scales.outputs) {
    const Output& output = circuit.outputs[results.size()];
    const Tensor& scaled = outputs[results.size()];
    std::vector<float> numbers = floats_in(scaled.data.span());
    // Of a Softmax the differences count, which are those of its logits or less.
    const auto [low, high] = std::ranges::minmax(numbers);
    const double signal = output.finish == Finish::kNone      ? peak_of(scaled)
                          : output.length == 1                ? 1
                          : output.finish == Finish::kSoftmax ? 1 - double{low} / high
                                                              : double{high} - low;
    // An input of zeros is exact, and an output may pass through zero while its inputs are large.
    if (input_peak > 0 && input_peak < std::ldexp(1.0, how.input_floor) && signal < std::ldexp(1.0, how.floor))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("the input is too small for fixed point, so output '{}' is lost in rounding: check "
                               "the input's unit, or standardise it in the model",
                               printable(output.spec.name))};
    for (std::size_t i = 0; i < numbers.size(); ++i)
      numbers[i] = static_cast<float>(activated(how.activation, std::ldexp(double{numbers[i]}, -how.scale.at(i))));
    results.push_back(with_numbers(output.spec, numbers));
  }
  return results;
}

std::string encode_scales(const Scales& scales) {
  std::vector<std::int32_t> numbers{scales.limit, static_cast<std::int32_t>(scales.outputs.size())};
  const auto add = [&](const Scale& scale) {
    numbers.insert(numbers.end(), {static_cast<std::int32_t>(scale.inner), static_cast<std::int32_t>(scale.exponents.size())});
    numbers.insert(numbers.end(), scale.exponents.begin(), scale.exponents.end());
  };
  for (const Scale& scale : scales.inputs) add(scale);
  for (const OutputScale& output : scales.outputs) {
    add(output.scale);
    numbers.insert(numbers.end(), {static_cast<std::int32_t>(output.activation), output.input_floor, output.floor});
  }
  return {reinterpret_cast<const char*>(numbers.data()), numbers.size() * sizeof(std::int32_t)};
}

Result<Scales> decode_scales(std::string_view bytes, const Circuit& circuit) {
  ScalesReader reader(bytes);
  Scales scales;
  scales.limit = reader.exponent();
  const std::int64_t most = std::ssize(circuit.outputs);
  scales.outputs.resize(static_cast<std::size_t>(reader.number(std::max<std::int64_t>(most - 1, 1), most)));
  for (const TensorSpec& spec : circuit.inputs) scales.inputs.push_back(reader.scale(spec));
  for (std::size_t i = 0; i < scales.outputs.size(); ++i) {
    OutputScale& output = scales.outputs[i];
    output.scale = reader.scale(circuit.outputs[i].spec);
    output.activation = static_cast<Activation>(reader.number(0, static_cast<std::int64_t>(Activation::kTanh)));
    output.input_floor = reader.exponent();
    output.floor = reader.exponent();
  }
  if (!reader.is_complete()) return Error{ErrorCode::kCorrupt, "the scales do not fit the circuit"};
  return scales;
}

}  // namespace tideline::twoparty
