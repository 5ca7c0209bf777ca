// Between tensors and fixed-point numbers. Internal to twoparty/.
#pragma once

#include <cmath>
#include <span>
#include <vector>

#include "core/base/result.h"
#include "core/tensor/tensor.h"
#include "models/twoparty/circuit.h"

namespace tideline::twoparty {

// False for NaN too.
inline bool in_range(double number) { return std::abs(number) < kMagnitudeLimit; }
// REQUIRES: in_range(number).
inline std::int64_t to_fixed(double number, std::uint32_t fraction) {
  return std::llround(number * static_cast<double>(Word{1} << fraction));
}

// The one of `inputs` that has the name, type and shape of `spec`, or kInvalidArgument.
Result<TensorView> find_input(const TensorSpec& spec, std::span<const TensorView> inputs);
// In the order of Circuit::inputs. Errors as DeviceParty::start().
Result<std::vector<Words>> encode_inputs(const Circuit& circuit, std::span<const TensorView> inputs);
// `value` is that of the output's gate. Applies Output::finish.
Tensor decode_output(const Circuit& circuit, const Output& output, const Words& value);
// kInvalidArgument unless each gate has as many weights as it needs.
Status check_weights(const Circuit& circuit, const Weights& weights);

}  // namespace tideline::twoparty
