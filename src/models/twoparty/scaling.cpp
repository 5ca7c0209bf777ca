#include "models/twoparty/scaling.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <optional>

#include "models/twoparty/geometry.h"

namespace tideline::twoparty {
namespace {

// A layer with a gain within 2^+-4 keeps its scale, as the layers of trained networks do. Other gains change the unit.
constexpr int kGainStepBits = 4;
// Biases that are all below 2^-12 show a model whose hidden values are small too.
constexpr int kSmallBiasExponent = -12;

// The exponent that a root mean square of sqrt(`power`) deviates by from 1, in coarse steps: the device learns some of them.
int unit_of(double power) {
  const double exponent = power > 0 ? std::log2(power) / 2 : 0;
  if (std::abs(exponent) <= kGainStepBits) return 0;
  return kGainStepBits * static_cast<int>(std::lround(std::clamp<double>(exponent, -kExponentMax, kExponentMax) / kGainStepBits));
}

// A layer with a small gain is scaled up only until its biases reach 2^10, since its values are then mostly those.
int exponent_max_for(std::span<const double> biases) {
  constexpr int kLargeBiasExponent = 10;
  double largest = std::ldexp(1.0, -kExponentMax);
  for (const double bias : biases) largest = std::max(largest, std::abs(bias));
  return kLargeBiasExponent - std::ilogb(largest);
}

// f(a x) = a f(x) for a > 0.
bool is_homogeneous(const Gate& gate) {
  return gate.offset == 0 && std::ranges::all_of(gate.knots, [](const Knot& knot) { return knot.position == 0; });
}

// Only a linear gate can change the scale, so the values that other gates connect form a group with one scale.
class Scaler {
 public:
  Scaler(const Circuit& circuit, RealWeights& weights)
      : circuit_(circuit), weights_(weights), parent_(circuit.gates.size()), groups_(circuit.gates.size()) {
    std::iota(parent_.begin(), parent_.end(), 0U);
    for (std::uint32_t index = 0; index < circuit.gates.size(); ++index) {
      const Gate& gate = circuit.gates[index];
      if (gate.kind == GateKind::kLinear)
        linear_.push_back(index);
      else
        for (const std::uint32_t input : gate.inputs) parent_[root(input)] = root(index);
    }
    for (std::uint32_t index = 0; index < circuit.gates.size(); ++index) group(index).gates.push_back(index);
    for (const std::uint32_t index : linear_) group(input_of(index)).readers.push_back(index);
  }

  Scales run(std::span<const Activation> activations) {
    // Knots are public, and the functions that the device applies need absolute precision.
    for (std::uint32_t index = 0; index < circuit_.gates.size(); ++index)
      if (circuit_.gates[index].kind == GateKind::kPiecewise && !is_homogeneous(circuit_.gates[index])) group(index).exponent = 0;
    for (std::size_t i = 0; i < activations.size(); ++i) {
      Group& made = group(circuit_.outputs[i].gate);
      made.is_output = true;
      if (circuit_.outputs[i].finish != Finish::kNone || activations[i] != Activation::kNone) made.exponent = 0;
    }
    const bool is_fixed = std::ranges::any_of(groups_, [](const Group& each) { return each.exponent.has_value(); });
    for (const std::uint32_t index : linear_) balance_input_channels(index);
    for (const std::uint32_t index : linear_) balance_output_channels(index);
    spread();
    // The first hidden layer is the best guess at values near 1: inputs and outputs may have any unit.
    for (std::uint32_t index = 0; index < circuit_.gates.size(); ++index)
      if (mixes(circuit_.gates[index])) anchor(index);
    for (std::uint32_t index = 0; index < circuit_.gates.size(); ++index) anchor(index);
    const int lift = is_fixed ? 0 : lift_for_small_biases();
    for (Group& each : groups_)
      if (each.exponent) *each.exponent += lift;
    multiply_weights();
    Scales scales;
    for (std::uint32_t index = 0; index < circuit_.inputs.size(); ++index) scales.inputs.push_back(scale_of(index));
    for (std::size_t i = 0; i < activations.size(); ++i)
      scales.outputs.push_back({.scale = scale_of(circuit_.outputs[i].gate), .activation = activations[i]});
    return scales;
  }

 private:
  struct Group {
    std::vector<std::uint32_t> gates;
    std::vector<std::uint32_t> readers;  // linear gates
    bool is_output = false;
    std::optional<int> exponent;
    Scale channels;  // in addition; already in the weights
  };

  std::uint32_t root(std::uint32_t index) {
    while (parent_[index] != index) index = parent_[index] = parent_[parent_[index]];
    return index;
  }
  Group& group(std::uint32_t index) { return groups_[root(index)]; }
  std::uint32_t input_of(std::uint32_t index) const { return circuit_.gates[index].inputs[0]; }
  std::span<double> factors(std::uint32_t index) { return std::span(weights_[index]).first(weight_count(circuit_.gates[index])); }
  std::span<double> biases(std::uint32_t index) {
    const Gate& gate = circuit_.gates[index];
    return gate.kind == GateKind::kLinear ? std::span(weights_[index]).last(gate.filters) : std::span(weights_[index]);
  }

  // Each feature of an input may have its own unit. That needs an input that one gate reads, with nothing but terms in between.
  void balance_input_channels(std::uint32_t index) {
    const Gate& gate = circuit_.gates[index];
    const Window& window = gate.window;
    Group& from = group(input_of(index));
    const std::uint32_t inner = window.rows.input * window.columns.input;
    const auto keeps_channels = [&](std::uint32_t member) {
      const Gate& other = circuit_.gates[member];
      if (other.kind != GateKind::kBias) return other.kind == GateKind::kInput;
      return (other.window.channels == window.channels && other.window.columns.input == inner) ||
             std::ranges::all_of(weights_[member], [](double term) { return term == 0; });
    };
    if (from.readers.size() != 1 || from.is_output || !std::ranges::all_of(from.gates, keeps_channels)) return;
    const std::span<double> numbers = factors(index);
    std::vector<double> power(window.channels);
    for_each_weight(
        gate, [&](std::size_t at, std::size_t /*filter*/, std::size_t channel) { power[channel] += numbers[at] * numbers[at]; });
    // What the gain would be if all channels were like this one.
    const double like = static_cast<double>(window.channels) / gate.filters;
    from.channels = {.exponents = {}, .inner = inner};
    for (const double each : power) from.channels.exponents.push_back(unit_of(each * like));
    const std::vector<std::int32_t>& exponents = from.channels.exponents;
    for_each_weight(gate, [&](std::size_t at, std::size_t /*filter*/, std::size_t channel) {
      numbers[at] = std::ldexp(numbers[at], -exponents[channel]);
    });
    for (const std::uint32_t member : from.gates)
      for (std::size_t i = 0; i < weights_[member].size(); ++i)
        weights_[member][i] = std::ldexp(weights_[member][i], exponents[i % exponents.size()]);
  }

  // Likewise each feature of an output that a linear gate makes, and nothing else reads.
  void balance_output_channels(std::uint32_t index) {
    const Gate& gate = circuit_.gates[index];
    Group& made = group(index);
    if (made.gates.size() != 1 || !made.readers.empty() || made.exponent) return;
    made.channels = {.exponents = {}, .inner = static_cast<std::uint32_t>(output_plane(gate.window))};
    for (std::size_t filter = 0; filter < gate.filters; ++filter) {
      const std::span<double> row = factors(index).subspan(filter * filter_size(gate), filter_size(gate));
      double& bias = biases(index)[filter];
      // A filter with hardly any weights is its bias, which must stay in range.
      const double power = std::inner_product(row.begin(), row.end(), row.begin(), 0.0);
      const int exponent = -unit_of(power < 1 ? std::min(1.0, power + bias * bias) : power);
      for (double& number : row) number = std::ldexp(number, exponent);
      bias = std::ldexp(bias, exponent);
      made.channels.exponents.push_back(exponent);
    }
  }

  void anchor(std::uint32_t index) {
    if (group(index).exponent) return;
    group(index).exponent = 0;
    spread();
  }

  // From groups with an exponent to their neighbours, so that the gain between them is near 1.
  void spread() {
    for (bool has_changed = true; has_changed;) {
      has_changed = false;
      for (const std::uint32_t index : linear_) {
        std::optional<int>&from = group(input_of(index)).exponent, &to = group(index).exponent;
        if (from.has_value() == to.has_value()) continue;
        const std::span<const double> numbers = factors(index);
        const int unit =
            unit_of(std::inner_product(numbers.begin(), numbers.end(), numbers.begin(), 0.0) / circuit_.gates[index].filters);
        if (from)
          to = std::min(*from - unit, std::max(*from, exponent_max_for(biases(index))));
        else
          from = *to + unit;
        has_changed = true;
      }
    }
  }

  int lift_for_small_biases() {
    double largest = 0;
    for (std::uint32_t index = 0; index < circuit_.gates.size(); ++index)
      for (const double bias : biases(index)) largest = std::max(largest, std::ldexp(std::abs(bias), *group(index).exponent));
    return largest < std::ldexp(1.0, kSmallBiasExponent) ? -unit_of(largest * largest) : 0;
  }

  void multiply_weights() {
    for (std::uint32_t index = 0; index < circuit_.gates.size(); ++index)
      for (double& bias : biases(index)) bias = std::ldexp(bias, *group(index).exponent);
    for (const std::uint32_t index : linear_)
      if (const int exponent = *group(index).exponent - *group(input_of(index)).exponent; exponent != 0)
        for (double& number : factors(index)) number = std::ldexp(number, exponent);
  }

  Scale scale_of(std::uint32_t index) {
    Scale scale = group(index).channels;
    for (std::int32_t& exponent : scale.exponents) exponent += *group(index).exponent;
    if (std::ranges::min(scale.exponents) != std::ranges::max(scale.exponents)) return scale;
    return {.exponents = {scale.exponents[0]}};
  }

  const Circuit& circuit_;
  RealWeights& weights_;
  std::vector<std::uint32_t> parent_;
  std::vector<Group> groups_;  // by root
  std::vector<std::uint32_t> linear_;
};

}  // namespace

Scales apply_scales(const Circuit& circuit, std::span<const Activation> activations, RealWeights& weights) {
  return Scaler(circuit, weights).run(activations);
}

}  // namespace tideline::twoparty
