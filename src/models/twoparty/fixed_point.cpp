#include "models/twoparty/fixed_point.h"

#include <algorithm>
#include <cstring>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/twoparty/geometry.h"

namespace tideline::twoparty {
namespace {

Error invalid_input(const TensorSpec& spec, std::string_view problem) {
  return {ErrorCode::kInvalidArgument, fmt::format("input '{}' {}", printable(spec.name), problem)};
}

void normalise(const Output& output, std::vector<double>& numbers) {
  const std::size_t block = std::size_t{output.length} * output.stride;
  for (std::size_t base = 0; base < numbers.size(); base += block)
    for (std::size_t first = base; first < base + output.stride; ++first) {
      double largest = numbers[first];
      for (std::size_t i = first; i < base + block; i += output.stride) largest = std::max(largest, numbers[i]);
      double sum = 0;
      for (std::size_t i = first; i < base + block; i += output.stride) sum += std::exp(numbers[i] - largest);
      for (std::size_t i = first; i < base + block; i += output.stride)
        numbers[i] =
            output.finish == Finish::kSoftmax ? std::exp(numbers[i] - largest) / sum : numbers[i] - largest - std::log(sum);
    }
}

}  // namespace

Result<TensorView> find_input(const TensorSpec& spec, std::span<const TensorView> inputs) {
  const auto found = std::ranges::find_if(inputs, [&](const TensorView& input) { return input.spec->name == spec.name; });
  if (found == inputs.end()) return invalid_input(spec, "is missing");
  if (*found->spec != spec || found->bytes.size() != element_count(spec.shape) * sizeof(float))
    return invalid_input(
        spec, fmt::format("must be {}, but is {} in {} bytes", describe(spec), describe(*found->spec), found->bytes.size()));
  return *found;
}

Result<std::vector<Words>> encode_inputs(const Circuit& circuit, std::span<const TensorView> inputs) {
  std::vector<Words> encoded;
  for (const TensorSpec& spec : circuit.inputs) {
    TIDELINE_TRY(const TensorView input, find_input(spec, inputs));
    Words& words = encoded.emplace_back(element_count(spec.shape));
    for (std::size_t i = 0; i < words.size(); ++i) {
      float number = 0;
      std::memcpy(&number, &input.bytes[i * sizeof number], sizeof number);
      // Neither the element nor its index is quoted: errors reach logs and other hosts.
      if (!in_range(number))
        return invalid_input(spec, fmt::format("has an element that is not finite or not below {} in magnitude; scale the input",
                                               kMagnitudeLimit));
      words[i] = static_cast<Word>(to_fixed(number, kValueFraction));
    }
  }
  return encoded;
}

Tensor decode_output(const Circuit& circuit, const Output& output, const Words& value) {
  const auto unit = static_cast<double>(Word{1} << circuit.gates[output.gate].fraction);
  std::vector<double> numbers;
  for (const Word word : value) numbers.push_back(static_cast<double>(static_cast<std::int64_t>(word)) / unit);
  if (output.finish != Finish::kNone) normalise(output, numbers);
  const std::vector<float> narrowed(numbers.begin(), numbers.end());
  Tensor tensor;
  tensor.spec = output.spec;
  tensor.data = Buffer::copy_of(std::as_bytes(std::span(narrowed)));
  return tensor;
}

Status check_weights(const Circuit& circuit, const Weights& weights) {
  if (std::ranges::equal(circuit.gates, weights.of_gate, {}, secret_count, [](const Words& words) { return words.size(); }))
    return {};
  return Error{ErrorCode::kInvalidArgument, "the weights belong to another circuit"};
}

}  // namespace tideline::twoparty
