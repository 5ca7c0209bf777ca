// Chooses a power of two for each value of a circuit, so that it uses the fixed-point range whatever its unit, and estimates what
// rounding then does. Internal to twoparty/. Functions without state.
#pragma once

#include <span>
#include <vector>

#include "models/twoparty/geometry.h"
#include "models/twoparty/scales.h"

namespace tideline::twoparty {

// Whether the gate sums several elements with secret weights.
inline bool mixes(const Gate& gate) { return gate.kind == GateKind::kLinear && filter_size(gate) > 1; }

// Calls visit(position, filter, input channel) for each weight of a linear gate.
template <class Visit>
void for_each_weight(const Gate& gate, const Visit& visit) {
  const std::size_t channels = gate.window.channels / gate.groups, area = taps(gate.window);
  std::size_t at = 0;
  for (std::size_t filter = 0; filter < gate.filters; ++filter) {
    const std::size_t first = filter / (gate.filters / gate.groups) * channels;
    for (std::size_t channel = first; channel < first + channels; ++channel)
      for (std::size_t tap = 0; tap < area; ++tap) visit(at++, filter, channel);
  }
}

// The secrets of each gate before quantisation, laid out as in Weights.
using RealWeights = std::vector<std::vector<double>>;

// Multiplies the weights by the scales, so that the gates stay as they are, and returns those of the inputs and outputs.
// `activations`: one for each output. REQUIRES: finite weights.
Scales apply_scales(const Circuit& circuit, std::span<const Activation> activations, RealWeights& weights);

// Sets the floors of the outputs. kUnsupported if rounding the weights changes an output by more than a few per mille.
Status estimate_rounding(const Circuit& circuit, const RealWeights& weights, Scales& scales);

}  // namespace tideline::twoparty
