#include "models/twoparty/range.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <span>
#include <utility>
#include <vector>

#include "models/twoparty/geometry.h"
#include "models/twoparty/scaling.h"

namespace tideline::twoparty {
namespace {

// All numbers here are in units of their gate's last bit.
double magnitude_of(Word word) { return std::abs(static_cast<double>(static_cast<std::int64_t>(word))); }

// |y| <= factor * |x| + term
struct Growth {
  double factor = 1;
  double term = 0;
};

Growth growth_by_secrets(const Gate& gate, std::span<const Word> secrets) {
  Growth growth;
  if (gate.kind == GateKind::kLinear) {
    growth.factor = 0;
    const std::size_t length = filter_size(gate);
    for (std::size_t filter = 0; filter < gate.filters; ++filter) {
      double sum = 0;
      for (const Word weight : secrets.subspan(filter * length, length)) sum += magnitude_of(weight);
      growth.factor = std::max(growth.factor, sum);
    }
    secrets = secrets.last(gate.filters);
  }
  for (const Word bias : secrets) growth.term = std::max(growth.term, magnitude_of(bias));
  return growth;
}

std::vector<Growth> growths_of(const Circuit& circuit, const Weights& weights) {
  std::vector<Growth> growths;
  growths.reserve(weights.of_gate.size());
  for (std::size_t index = 0; index < weights.of_gate.size(); ++index)
    growths.push_back(growth_by_secrets(circuit.gates[index], weights.of_gate[index]));
  return growths;
}

// The extremes lie at the ends of the interval, or at a knot.
double piecewise_bound(const Gate& gate, double bound) {
  const auto at = [&](double x) {
    double y = static_cast<double>(gate.offset) + static_cast<double>(gate.slope) * x;
    for (const Knot& knot : gate.knots)
      y += static_cast<double>(knot.slope) * std::max(x - static_cast<double>(knot.position), 0.0);
    return std::abs(y);
  };
  double largest = std::max(at(-bound), at(bound));
  for (const Knot& knot : gate.knots)
    largest = std::max(largest, at(std::clamp(static_cast<double>(knot.position), -bound, bound)));
  return largest;
}

double gate_bound(const Circuit& circuit, const Gate& gate, const Growth& growth, const std::vector<double>& bounds) {
  const auto aligned = [&](std::uint32_t input) {
    return std::ldexp(bounds[input], static_cast<int>(gate.fraction) - static_cast<int>(circuit.gates[input].fraction));
  };
  const double x = bounds[gate.inputs[0]];
  switch (gate.kind) {
    case GateKind::kLinear:
    case GateKind::kBias: return growth.factor * x + growth.term;
    case GateKind::kAdd:
    case GateKind::kSubtract: return aligned(gate.inputs[0]) + aligned(gate.inputs[1]);
    case GateKind::kTruncate: return aligned(gate.inputs[0]) + 1;
    case GateKind::kPiecewise: return piecewise_bound(gate, x);
    // The reciprocal is rounded.
    case GateKind::kAveragePool: return aligned(gate.inputs[0]) + x * static_cast<double>(taps(gate.window) >> 1);
    case GateKind::kMaxPool:
    case GateKind::kConcat:
    case GateKind::kInput: break;
  }
  double largest = 0;
  for (const std::uint32_t input : gate.inputs) largest = std::max(largest, aligned(input));
  return largest;
}

bool stays_in_range(const Circuit& circuit, const std::vector<Growth>& growths, const std::vector<bool>& is_checked,
                    double magnitude) {
  constexpr double kRoundingMargin = 0.999;
  std::vector<double> bounds(circuit.inputs.size(), std::ldexp(magnitude, kValueFraction));
  for (std::size_t index = bounds.size(); index < growths.size(); ++index) {
    const Gate& gate = circuit.gates[index];
    const auto fraction = static_cast<int>(gate.fraction);
    const double bound = gate_bound(circuit, gate, growths[index], bounds);
    if (bound >= std::ldexp(kRoundingMargin * kMagnitudeLimit, fraction)) return false;
    // A value is checked after its truncation.
    const double checked = std::ldexp(magnitude + std::ldexp(1.0, -static_cast<int>(kValueFraction)), fraction);
    bounds.push_back(is_checked[index] ? std::min(bound, checked) : bound);
  }
  return true;
}

// The slopes behind each knot.
std::vector<std::int64_t> slopes_of(const Gate& gate) {
  std::vector<std::int64_t> slopes{gate.slope};
  for (const Knot& knot : gate.knots) slopes.push_back(slopes.back() + knot.slope);
  return slopes;
}

}  // namespace

std::vector<CheckedValue> values_to_check(const Circuit& circuit) {
  struct Known {
    bool has_grown = false;
    bool is_signed = true;
  };
  std::vector<Known> known;
  std::vector<CheckedValue> checked;
  for (const Gate& gate : circuit.gates) {
    const auto any = [&](bool Known::*property) {
      return std::ranges::any_of(gate.inputs, [&](std::uint32_t input) { return known[input].*property; });
    };
    Known value{.has_grown = any(&Known::has_grown), .is_signed = any(&Known::is_signed)};
    if (gate.kind == GateKind::kLinear) {
      Known& x = known[gate.inputs[0]];
      if (std::exchange(x.has_grown, false)) checked.push_back({gate.inputs[0], x.is_signed});
      value = {.has_grown = mixes(gate)};
    } else if (gate.kind == GateKind::kPiecewise) {
      const std::vector<std::int64_t> slopes = slopes_of(gate);
      if (slopes.front() == 0 && slopes.back() == 0) value.has_grown = false;
      value.is_signed = slopes.front() != 0 || gate.offset < 0 || std::ranges::min(slopes) < 0;
    } else if (gate.kind == GateKind::kInput || gate.kind == GateKind::kBias || gate.kind == GateKind::kSubtract) {
      value.is_signed = true;
    }
    known.push_back(value);
  }
  return checked;
}

std::optional<int> safe_exponent(const Circuit& circuit, const Weights& weights, std::span<const CheckedValue> checked) {
  const std::vector<Growth> growths = growths_of(circuit, weights);
  std::vector<bool> is_checked(growths.size());
  for (const CheckedValue& value : checked) {
    const Gate& gate = circuit.gates[value.gate];
    is_checked[value.gate] = true;
    if (gate.kind == GateKind::kTruncate) is_checked[gate.inputs[0]] = true;
  }
  // Below 1, no model has room for its values.
  for (int exponent = std::ilogb(kMagnitudeLimit) - 1; exponent >= 0; --exponent)
    if (stays_in_range(circuit, growths, is_checked, std::ldexp(1.0, exponent))) return exponent;
  return std::nullopt;
}

std::uint32_t checked_block(const Circuit& circuit, const CheckedValue& value) {
  // A value without negative elements is checked by the means of blocks, which need no messages: a block costs one comparison,
  // and takes its length from the range. Small values are checked element by element.
  constexpr std::uint32_t kBlockMax = 32, kBlocksMin = 64;
  return value.is_signed ? 1 : std::clamp(std::bit_floor(circuit.gates[value.gate].size / kBlocksMin), 1U, kBlockMax);
}

std::optional<double> safe_magnitude(const Circuit& circuit, const Weights& weights, const Scales& scales) {
  const std::vector<Growth> growths = growths_of(circuit, weights);
  const std::vector<CheckedValue> checked = values_to_check(circuit);
  constexpr auto kFraction = static_cast<int>(kValueFraction);
  // Smaller inputs are 0 in fixed point.
  for (int exponent = scales.limit; exponent >= -kFraction; --exponent) {
    std::vector<double> bounds(circuit.inputs.size(), std::ldexp(1.0, exponent + kFraction));
    for (std::size_t index = bounds.size(); index < growths.size(); ++index)
      bounds.push_back(gate_bound(circuit, circuit.gates[index], growths[index], bounds));
    const auto passes = [&](const CheckedValue& value) {
      return bounds[value.gate] * checked_block(circuit, value) <
             std::ldexp(1.0, scales.limit + static_cast<int>(circuit.gates[value.gate].fraction));
    };
    if (std::ranges::all_of(checked, passes)) return std::ldexp(input_limit(scales), exponent - scales.limit);
  }
  return std::nullopt;
}

}  // namespace tideline::twoparty
