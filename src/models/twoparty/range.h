// Rules out an overflow: which values the parties check during a request, and against which limit. Internal to twoparty/.
// Functions without state.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "models/twoparty/circuit.h"

namespace tideline::twoparty {

struct CheckedValue {
  std::uint32_t gate = 0;
  bool is_signed = true;  // false: no element is negative
};

// The inputs of linear gates that have passed a weighted sum since they were last bounded. Depends on no weight.
std::vector<CheckedValue> values_to_check(const Circuit& circuit);

// The largest e such that no value reaches kMagnitudeLimit while the inputs and the checked values are at most 2^e in magnitude.
// It takes the worst case of every gate. REQUIRES: the weights are the circuit's.
std::optional<int> safe_exponent(const Circuit& circuit, const Weights& weights, std::span<const CheckedValue> checked);

// The largest e such that inputs up to 2^e in magnitude keep every checked value within its element of `limits`, and so always
// pass the check. Nothing if the biases alone may exceed a limit. `most` is the result of safe_exponent().
std::optional<int> passing_exponent(const Circuit& circuit, const Weights& weights, std::span<const CheckedValue> checked,
                                    std::span<const double> limits, int most);

}  // namespace tideline::twoparty
