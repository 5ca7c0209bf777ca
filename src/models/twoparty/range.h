// Rules out an overflow: which values the parties check during a request, and against which limit. Functions without state.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "models/twoparty/circuit.h"
#include "models/twoparty/scales.h"

namespace tideline::twoparty {

struct CheckedValue {
  std::uint32_t gate = 0;
  bool is_signed = true;  // false: no element is negative
};

// The inputs of linear gates that have passed a weighted sum since they were last bounded. Depends on no weight.
std::vector<CheckedValue> values_to_check(const Circuit& circuit);

// How many of its elements share one comparison, of their sum with the limit.
std::uint32_t checked_block(const Circuit& circuit, const CheckedValue& value);

// The largest e such that no value reaches kMagnitudeLimit while the inputs and the checked values are at most 2^e in magnitude.
// It takes the worst case of every gate. REQUIRES: the weights are the circuit's.
std::optional<int> safe_exponent(const Circuit& circuit, const Weights& weights, std::span<const CheckedValue> checked);

// The largest power of two such that no input up to that magnitude fails the range check, in the worst case of every gate.
// Nothing if the biases alone may fail it. REQUIRES: the three are from lower().
std::optional<double> safe_magnitude(const Circuit& circuit, const Weights& weights, const Scales& scales);

}  // namespace tideline::twoparty
