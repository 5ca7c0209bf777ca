// Carries variances through the gates, as if all elements were independent and the activations had a slope of 1.
#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/twoparty/geometry.h"
#include "models/twoparty/scaling.h"

namespace tideline::twoparty {
namespace {

// A result is right if it is this many standard deviations of its rounding: three of them are then about 1 % of it.
constexpr double kDeviationsMin = 256;

struct Variance {
  double signal = 0;   // for inputs with a variance of 1
  double values = 0;   // from rounding values
  double weights = 0;  // from rounding weights, for the same inputs

  void add(const Variance& other, double factor) {
    signal += factor * other.signal;
    values += factor * other.values;
    weights += factor * other.weights;
  }
};

// Of a value that is seen as [outer, channels.size(), inner].
struct Variances {
  std::vector<Variance> channels;
  std::uint64_t inner = 1;

  // The means over the channels of another view of the value's `size` elements.
  std::vector<Variance> as(std::uint64_t size, std::uint64_t count, std::uint64_t other_inner) const {
    if (channels.size() == 1) return std::vector(count, channels[0]);
    if (channels.size() == count && inner == other_inner) return channels;
    std::vector<Variance> means(count);
    const double share = static_cast<double>(count) / static_cast<double>(size);
    for (std::uint64_t i = 0; i < size; ++i) means[i / other_inner % count].add(channels[i / inner % channels.size()], share);
    return means;
  }
};

double rounding_variance(std::uint32_t fraction) { return std::ldexp(1.0 / 12, -2 * static_cast<int>(fraction)); }

Variances through_linear(const Gate& gate, const Variances& x, std::span<const double> weights) {
  const Window& window = gate.window;
  const std::vector<Variance> in = x.as(input_size(window), window.channels, product({window.rows.input, window.columns.input}));
  Variances y{std::vector<Variance>(gate.filters), output_plane(window)};
  constexpr double kUnit = Word{1} << kWeightFraction;
  for_each_weight(gate, [&](std::size_t at, std::size_t filter, std::size_t channel) {
    const double error = std::rint(weights[at] * kUnit) / kUnit - weights[at];
    y.channels[filter].add(in[channel], weights[at] * weights[at]);
    y.channels[filter].weights += error * error * in[channel].signal;
  });
  return y;
}

Variances through(const Circuit& circuit, const Gate& gate, const std::vector<Variances>& known,
                  std::span<const double> weights) {
  if (gate.kind == GateKind::kInput) return {{{.signal = 1, .values = rounding_variance(gate.fraction)}}};
  Variances y = known[gate.inputs[0]];
  const Window& window = gate.window;
  switch (gate.kind) {
    case GateKind::kLinear: return through_linear(gate, y, weights);
    case GateKind::kBias:
    case GateKind::kTruncate:
      for (Variance& channel : y.channels) channel.values += rounding_variance(gate.fraction);
      return y;
    case GateKind::kAdd:
    case GateKind::kSubtract: {
      const std::vector<Variance> other = known[gate.inputs[1]].as(gate.size, y.channels.size(), y.inner);
      for (std::size_t i = 0; i < other.size(); ++i) y.channels[i].add(other[i], 1);
      return y;
    }
    case GateKind::kMaxPool:
    case GateKind::kAveragePool:
      return {y.as(input_size(window), window.channels, product({window.rows.input, window.columns.input})),
              output_plane(window)};
    case GateKind::kConcat:
      y = {};
      for (const std::uint32_t input : gate.inputs) {
        const std::uint32_t size = circuit.gates[input].size;
        const std::vector<Variance> row = known[input].as(size, size / window.batch, 1);
        y.channels.insert(y.channels.end(), row.begin(), row.end());
      }
      return y;
    case GateKind::kPiecewise:
    case GateKind::kInput: break;
  }
  return y;
}

std::int32_t floor_exponent(double variance) {
  const double exponent = std::ceil(std::log2(kDeviationsMin * std::sqrt(variance)));
  return std::isnan(exponent) ? -kExponentMax
                              : static_cast<std::int32_t>(std::clamp<double>(exponent, -kExponentMax, kExponentMax));
}

}  // namespace

Status estimate_rounding(const Circuit& circuit, const RealWeights& weights, Scales& scales) {
  std::vector<Variances> known;
  for (const Gate& gate : circuit.gates) known.push_back(through(circuit, gate, known, weights[known.size()]));
  for (std::size_t i = 0; i < scales.outputs.size(); ++i) {
    const Output& output = circuit.outputs[i];
    const Variance mean = known[output.gate].as(circuit.gates[output.gate].size, 1, 1)[0];
    if (mean.weights * kDeviationsMin * kDeviationsMin > mean.signal)
      return Error{ErrorCode::kUnsupported, fmt::format("the weights that make '{}' differ too much in magnitude for fixed point",
                                                        printable(output.spec.name))};
    // An output that does not depend on the inputs is not lost if they are.
    if (mean.signal == 0) continue;
    scales.outputs[i].floor = floor_exponent(mean.values);
    scales.outputs[i].input_floor = floor_exponent(mean.values / mean.signal);
  }
  return {};
}

}  // namespace tideline::twoparty
