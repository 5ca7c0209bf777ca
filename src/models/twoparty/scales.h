// What only the device knows of a circuit: the scales of its inputs and outputs, and the range in which a result is right
// (docs/internals/two-party.md#numbers). Values, and functions without state.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/tensor/tensor.h"
#include "models/twoparty/circuit.h"

namespace tideline::twoparty {

// Beyond the range of float32.
inline constexpr std::int32_t kExponentMax = 160;

// In the circuit, a tensor that is seen as [outer, exponents.size(), inner] is multiplied by 2^exponent of each channel.
struct Scale {
  std::vector<std::int32_t> exponents{0};
  std::uint32_t inner = 1;

  std::int32_t at(std::size_t element) const { return exponents[element / inner % exponents.size()]; }
  bool operator==(const Scale&) const = default;
};

// A final activation that the device computes in the clear. The numbers are part of the encoding.
enum class Activation : std::uint8_t { kNone = 0, kSigmoid = 1, kTanh = 2 };

struct OutputScale {
  Scale scale;
  Activation activation = Activation::kNone;
  // Rounding is significant if the scaled inputs are all below 2^input_floor, and this scaled output is all below 2^floor.
  std::int32_t input_floor = -kExponentMax;
  std::int32_t floor = -kExponentMax;
  bool operator==(const OutputScale&) const = default;
};

struct Scales {
  std::vector<Scale> inputs;
  // One for each output of the model. A further output of the circuit is its range check, which is zero if it has passed.
  std::vector<OutputScale> outputs;
  std::int32_t limit = 0;  // scaled inputs must be at most 2^limit in magnitude
  bool operator==(const Scales&) const = default;
};

// For a circuit that was made without scales. They check nothing but the range of the encoding.
Scales unit_scales(const Circuit& circuit);
// The largest magnitude that every element of every input may have.
double input_limit(const Scales& scales);

// The circuit's inputs for the model's. kInvalidArgument for an input that is missing, of another type, or out of range.
Result<std::vector<Tensor>> scale_inputs(const Circuit& circuit, const Scales& scales, std::span<const TensorView> inputs);
// The model's outputs for the circuit's. kInvalidArgument if a value has left the range, or the result is lost in rounding.
// REQUIRES: `inputs` are from scale_inputs(), and `outputs` are what the circuit made of them.
Result<std::vector<Tensor>> unscale_outputs(const Circuit& circuit, const Scales& scales, std::span<const Tensor> inputs,
                                            std::span<const Tensor> outputs);

std::string encode_scales(const Scales& scales);
// Safe on any bytes. kCorrupt unless they are scales of this circuit.
Result<Scales> decode_scales(std::string_view bytes, const Circuit& circuit);

}  // namespace tideline::twoparty
