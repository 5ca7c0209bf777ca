#include "models/twoparty/plain.h"

#include <algorithm>

#include <fmt/format.h>

#include "models/twoparty/fixed_point.h"

namespace tideline::twoparty {
namespace {

__extension__ using Wide = __int128;
using Integers = std::vector<std::int64_t>;

Wide scaled(Wide number, std::uint32_t bits) { return number * (Wide{1} << bits); }

// Calls visit(tap, element) for the elements of input plane `plane` under output position `at`.
template <class Visit>
void read_window(const Window& w, const Integers& x, std::int64_t plane, std::int64_t at, Visit visit) {
  const std::int64_t top = at / w.columns.output * w.rows.stride - w.rows.pad;
  const std::int64_t left = at % w.columns.output * w.columns.stride - w.columns.pad;
  for (std::int64_t i = 0; i < w.rows.kernel; ++i)
    for (std::int64_t j = 0; j < w.columns.kernel; ++j) {
      const std::int64_t row = top + i * w.rows.dilation;
      const std::int64_t column = left + j * w.columns.dilation;
      if (row >= 0 && row < w.rows.input && column >= 0 && column < w.columns.input)
        visit(i * w.columns.kernel + j, Wide{x[(plane * w.rows.input + row) * w.columns.input + column]});
    }
}

Wide plain_linear(const Gate& gate, const Integers& x, const Words& secrets, std::int64_t at) {
  const Window& w = gate.window;
  const std::int64_t plane = std::int64_t{w.rows.output} * w.columns.output;
  const std::int64_t area = std::int64_t{w.rows.kernel} * w.columns.kernel;
  const std::int64_t channels = w.channels / gate.groups;
  const std::int64_t filter = at / plane % gate.filters;
  const std::int64_t first = at / plane / gate.filters * w.channels + filter / (gate.filters / gate.groups) * channels;
  Wide sum = static_cast<std::int64_t>(secrets[gate.filters * channels * area + filter]);
  for (std::int64_t channel = 0; channel < channels; ++channel)
    read_window(w, x, first + channel, at % plane, [&](std::int64_t tap, Wide element) {
      sum += element * static_cast<std::int64_t>(secrets[(filter * channels + channel) * area + tap]);
    });
  return sum;
}

Wide plain_pool(const Gate& gate, const Integers& x, std::int64_t at) {
  const Window& w = gate.window;
  const std::int64_t plane = std::int64_t{w.rows.output} * w.columns.output;
  Wide largest = -scaled(1, 64);
  Wide sum = 0;
  Wide count = 0;
  read_window(w, x, at / plane, at % plane, [&](std::int64_t /*tap*/, Wide element) {
    largest = std::max(largest, element);
    sum += element;
    ++count;
  });
  if (gate.kind == GateKind::kMaxPool) return largest;
  if (gate.count_padding) count = Wide{w.rows.kernel} * w.columns.kernel;
  return sum * ((scaled(2, gate.shift) + count) / (2 * count));
}

// Element `at` of the value of `gate`, from the values before it.
Wide plain_element(const Circuit& circuit, const Gate& gate, const std::vector<Integers>& values, const Words& secrets,
                   std::int64_t at) {
  const Integers& x = values[gate.inputs[0]];
  const auto aligned = [&](std::uint32_t input, std::int64_t index) {
    return scaled(values[input][index], gate.fraction - circuit.gates[input].fraction);
  };
  switch (gate.kind) {
    case GateKind::kLinear: return plain_linear(gate, x, secrets, at);
    case GateKind::kBias:
      return Wide{x[at]} +
             static_cast<std::int64_t>(secrets[at / gate.window.columns.input / gate.window.rows.input % gate.window.channels]);
    case GateKind::kAdd: return aligned(gate.inputs[0], at) + aligned(gate.inputs[1], at);
    case GateKind::kSubtract: return aligned(gate.inputs[0], at) - aligned(gate.inputs[1], at);
    case GateKind::kTruncate: {
      const std::uint32_t bits = circuit.gates[gate.inputs[0]].fraction - gate.fraction;
      return (x[at] + scaled(1, bits - 1)) >> bits;
    }
    case GateKind::kPiecewise: {
      Wide y = gate.offset + Wide{gate.slope} * x[at];
      for (const Knot& knot : gate.knots)
        if (__builtin_add_overflow(y, knot.slope * std::max<Wide>(Wide{x[at]} - knot.position, 0), &y)) return scaled(1, 64);
      return y;
    }
    case GateKind::kMaxPool:
    case GateKind::kAveragePool: return plain_pool(gate, x, at);
    case GateKind::kConcat: {
      const std::int64_t width = gate.size / gate.window.batch;
      std::int64_t column = at % width;
      for (const std::uint32_t input : gate.inputs) {
        const std::int64_t length = circuit.gates[input].size / gate.window.batch;
        if (column < length) return aligned(input, at / width * length + column);
        column -= length;
      }
      break;
    }
    case GateKind::kInput: break;
  }
  return 0;
}

}  // namespace

Result<std::vector<Tensor>> evaluate_plain(const Circuit& circuit, const Weights& weights, std::span<const TensorView> inputs) {
  TIDELINE_CHECK_OK(check_weights(circuit, weights));
  TIDELINE_TRY(const std::vector<Words> encoded, encode_inputs(circuit, inputs));
  std::vector<Integers> values;
  for (const Words& input : encoded) values.emplace_back(input.begin(), input.end());
  for (std::size_t index = values.size(); index < circuit.gates.size(); ++index) {
    const Gate& gate = circuit.gates[index];
    const Wide limit = scaled(static_cast<Wide>(kMagnitudeLimit), gate.fraction);
    Integers value(gate.size);
    for (std::int64_t at = 0; at < gate.size; ++at) {
      const Wide element = plain_element(circuit, gate, values, weights.of_gate[index], at);
      if (element <= -limit || element >= limit)
        return Error{
            ErrorCode::kInvalidArgument,
            fmt::format("a value of gate {} is not below {} in magnitude; scale the input or the model", index, kMagnitudeLimit)};
      value[at] = static_cast<std::int64_t>(element);
    }
    values.push_back(std::move(value));
  }
  std::vector<Tensor> outputs;
  for (const Output& output : circuit.outputs)
    outputs.push_back(decode_output(circuit, output, Words(values[output.gate].begin(), values[output.gate].end())));
  return outputs;
}

}  // namespace tideline::twoparty
