#include "models/twoparty/circuit.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "models/twoparty/cost.h"
#include "models/twoparty/geometry.h"

namespace tideline::twoparty {
namespace {

// Each knot is a comparison for every element; Tanh has 20.
constexpr std::size_t kKnotsMax = 64;

Error inconsistent(std::string_view what) { return {ErrorCode::kCorrupt, fmt::format("the circuit is inconsistent: {}", what)}; }

Status within(std::uint64_t found, std::uint64_t limit, std::string_view what) {
  if (found <= limit) return {};
  return Error{
      ErrorCode::kUnsupported,
      fmt::format("a request needs {} {}, above the limit of {}; use a later cut or a smaller model", found, what, limit)};
}

bool is_sound(const Axis& axis) {
  for (const std::uint32_t field : {axis.input, axis.output, axis.kernel, axis.stride, axis.dilation})
    if (field == 0 || field > kElementsMax) return false;
  return axis.pad <= kElementsMax;
}

bool always_reads_input(const Axis& axis) {
  for (std::uint32_t at = 0; at < axis.output; ++at)
    if (const TapRange range = taps_inside(axis, at); range.end <= range.first) return false;
  return true;
}

bool is_sound(const Knot& knot) {
  constexpr std::int64_t kBound = std::int64_t{1} << 62;  // so that x - position keeps its sign
  return knot.position > -kBound && knot.position < kBound;
}

bool is_sound_unary(const Gate& gate, const Gate& x) {
  const Window& window = gate.window;
  const bool reads_x = is_sound(window.rows) && is_sound(window.columns) && input_size(window) == x.size;
  const auto pools_x = [&] {
    return reads_x && gate.size == product({window.batch, window.channels, output_plane(window)}) &&
           always_reads_input(window.rows) && always_reads_input(window.columns);
  };
  switch (gate.kind) {
    case GateKind::kLinear:
      return reads_x && x.fraction == kValueFraction && gate.fraction == kProductFraction && gate.groups != 0 &&
             window.channels % gate.groups == 0 && gate.filters % gate.groups == 0 &&
             gate.size == product({window.batch, gate.filters, output_plane(window)});
    case GateKind::kBias: return reads_x && gate.size == x.size && gate.fraction == x.fraction;
    case GateKind::kTruncate: return gate.size == x.size && x.fraction > kValueFraction && gate.fraction == kValueFraction;
    case GateKind::kPiecewise:
      return gate.size == x.size && gate.fraction == x.fraction + gate.shift && !gate.knots.empty() &&
             gate.knots.size() <= kKnotsMax && std::ranges::all_of(gate.knots, [](const Knot& knot) { return is_sound(knot); });
    case GateKind::kMaxPool: return gate.fraction == x.fraction && taps(window) > 1 && pools_x();
    case GateKind::kAveragePool: return gate.fraction == x.fraction + gate.shift && pools_x();
    default: return false;
  }
}

bool is_sound(const Circuit& circuit, std::size_t index) {
  const Gate& gate = circuit.gates[index];
  if (gate.size == 0 || gate.fraction < kValueFraction || gate.fraction > kProductFraction || gate.shift > kWeightFraction)
    return false;
  if (index < circuit.inputs.size())
    return gate.kind == GateKind::kInput && gate.inputs.empty() && gate.fraction == kValueFraction &&
           gate.size == element_count(circuit.inputs[index].shape);
  std::uint64_t total = 0;
  std::uint32_t finest = 0;
  for (const std::uint32_t input : gate.inputs) {
    if (input >= index) return false;
    total += circuit.gates[input].size;
    finest = std::max(finest, circuit.gates[input].fraction);
  }
  const auto all_sizes = [&](auto holds) {
    return std::ranges::all_of(gate.inputs, [&](std::uint32_t input) { return holds(circuit.gates[input].size); });
  };
  if (gate.kind == GateKind::kAdd || gate.kind == GateKind::kSubtract)
    return gate.inputs.size() == 2 && gate.fraction == finest && all_sizes([&](std::uint32_t size) { return size == gate.size; });
  if (gate.kind == GateKind::kConcat)
    return gate.size == total && gate.fraction == finest && gate.window.batch != 0 &&
           all_sizes([&](std::uint32_t size) { return size % gate.window.batch == 0; });
  return gate.inputs.size() == 1 && is_sound_unary(gate, circuit.gates[gate.inputs[0]]);
}

bool is_sound(const TensorSpec& spec) {
  return spec.dtype == DType::kFloat32 && spec.name.size() <= limits::kNameBytesMax &&
         spec.shape.size() <= limits::kTensorRankMax;
}

bool is_sound(const Circuit& circuit, const Output& output) {
  if (!is_sound(output.spec) || output.gate >= circuit.gates.size() || output.finish > Finish::kLogSoftmax) return false;
  const std::uint64_t size = circuit.gates[output.gate].size;
  const std::uint64_t block = product({output.length, output.stride});
  return size == element_count(output.spec.shape) && block != 0 && size % block == 0;
}

}  // namespace

Status validate(const Circuit& circuit) {
  TIDELINE_CHECK_OK(within(circuit.gates.size(), kGatesMax, "gates"));
  TIDELINE_CHECK_OK(within(circuit.outputs.size(), limits::kFrameTensorsMax, "outputs"));
  if (circuit.inputs.empty() || circuit.outputs.empty() || circuit.inputs.size() > circuit.gates.size())
    return inconsistent("it lacks inputs or outputs");
  for (const TensorSpec& spec : circuit.inputs)
    if (!is_sound(spec)) return inconsistent("an input is not a float32 tensor");

  // First, because checking a pool takes time in proportion to its size.
  std::uint64_t elements = 0;
  for (const Gate& gate : circuit.gates)
    elements += product({gate.size, gate.kind == GateKind::kMaxPool ? taps(gate.window) : 1});
  for (const Output& output : circuit.outputs) elements += element_count(output.spec.shape);
  TIDELINE_CHECK_OK(within(elements, kElementsMax, "shared elements"));

  std::uint64_t secrets = 0;
  for (std::size_t i = 0; i < circuit.gates.size(); ++i) {
    if (!is_sound(circuit, i)) return inconsistent(fmt::format("gate {} does not fit its inputs", i));
    secrets += secret_count(circuit.gates[i]);
  }
  for (const Output& output : circuit.outputs)
    if (!is_sound(circuit, output)) return inconsistent("an output does not fit its gate");
  TIDELINE_CHECK_OK(within(secrets, kElementsMax, "weights"));
  TIDELINE_CHECK_OK(within(encode_circuit(circuit).size(), kCircuitBytesMax, "bytes for its circuit"));

  const Cost cost = cost_of(circuit);
  TIDELINE_CHECK_OK(within(cost.multiplications, kMultiplicationsMax, "multiplications"));
  TIDELINE_CHECK_OK(within(cost.server_material, kMessageBytesMax, "bytes from the dealer"));
  for (const Round& round : cost.rounds)
    TIDELINE_CHECK_OK(within(std::max(round.request, round.response), kMessageBytesMax, "bytes in one message"));
  return {};
}

}  // namespace tideline::twoparty
