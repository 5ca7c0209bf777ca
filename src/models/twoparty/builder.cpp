#include "models/twoparty/builder.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <limits>

#include <fmt/format.h>

#include "models/twoparty/fixed_point.h"
#include "models/twoparty/geometry.h"

namespace tideline::twoparty {
namespace {

// Of slopes that are not whole. With 20, a pool over 2 x 2 can follow without a truncation in between.
constexpr std::uint32_t kSlopeFraction = 20;

// A size above the limit stays above it, for validate() to report.
std::uint32_t narrow_size(std::uint64_t size) { return static_cast<std::uint32_t>(std::min<std::uint64_t>(size, UINT32_MAX)); }

}  // namespace

GateId CircuitBuilder::append(Gate gate, std::vector<double> secrets) {
  secret_total_ += secrets.size();
  numbers_.push_back(std::move(secrets));
  origins_.push_back({origin_, origin_});
  circuit_.gates.push_back(std::move(gate));
  return static_cast<GateId>(circuit_.gates.size() - 1);
}

Gate CircuitBuilder::unary(GateKind kind, GateId x) const {
  return {.kind = kind, .inputs = {x}, .size = circuit_.gates[x].size, .fraction = circuit_.gates[x].fraction};
}

GateId CircuitBuilder::with_room(GateId x, std::uint32_t bits) {
  if (circuit_.gates[x].fraction + bits <= kProductFraction) return x;
  if (const auto found = truncated_.find(x); found != truncated_.end()) return found->second;
  Gate gate = unary(GateKind::kTruncate, x);
  gate.fraction = kValueFraction;
  return truncated_[x] = append(std::move(gate));
}

GateId CircuitBuilder::input(const TensorSpec& spec) {
  circuit_.inputs.push_back(spec);
  return append({.size = narrow_size(element_count(spec.shape))});
}

GateId CircuitBuilder::linear(GateId x, const Window& window, std::uint32_t filters, std::uint32_t groups,
                              std::vector<double> weights) {
  Gate gate = unary(GateKind::kLinear, with_room(x, kWeightFraction));
  gate.size = narrow_size(product({window.batch, filters, output_plane(window)}));
  gate.fraction = kProductFraction;
  gate.window = window;
  gate.filters = filters;
  gate.groups = groups;
  weights.resize(weights.size() + filters);
  return append(std::move(gate), std::move(weights));
}

bool CircuitBuilder::can_fold(GateId x, const ChannelConstant& constant) const {
  const Gate& gate = circuit_.gates[x];
  const std::size_t channels = constant.numbers.size();
  return gate.kind == GateKind::kLinear &&
         (channels == 1 || (channels == gate.filters && constant.inner == output_plane(gate.window)));
}

Window CircuitBuilder::channel_window(GateId x, const ChannelConstant& constant) const {
  const std::uint32_t channels = narrow_size(constant.numbers.size());
  return {.batch = circuit_.gates[x].size / channels / constant.inner,
          .channels = channels,
          .columns = {.input = constant.inner, .output = constant.inner}};
}

GateId CircuitBuilder::scale(GateId x, const ChannelConstant& factors, bool exclusive) {
  if (!exclusive || !can_fold(x, factors)) {
    const Window window = channel_window(x, factors);
    return linear(x, window, window.channels, window.channels, factors.numbers);
  }
  const Gate& gate = circuit_.gates[x];
  const std::size_t length = filter_size(gate);
  std::vector<double>& numbers = numbers_[x];
  for (std::size_t filter = 0; filter < gate.filters; ++filter) {
    const double factor = factors.numbers[filter % factors.numbers.size()];
    for (std::size_t i = 0; i < length; ++i) numbers[filter * length + i] *= factor;
    numbers[gate.filters * length + filter] *= factor;
  }
  origins_[x].folded = origin_;
  return x;
}

GateId CircuitBuilder::add_constant(GateId x, const ChannelConstant& terms, bool exclusive) {
  if (!exclusive || !can_fold(x, terms)) {
    Gate gate = unary(GateKind::kBias, x);
    gate.window = channel_window(x, terms);
    return append(std::move(gate), terms.numbers);
  }
  const std::span<double> bias = std::span(numbers_[x]).last(circuit_.gates[x].filters);
  for (std::size_t filter = 0; filter < bias.size(); ++filter) bias[filter] += terms.numbers[filter % terms.numbers.size()];
  origins_[x].folded = origin_;
  return x;
}

GateId CircuitBuilder::add(GateId x, GateId y, bool subtract) {
  Gate gate = unary(subtract ? GateKind::kSubtract : GateKind::kAdd, x);
  gate.inputs.push_back(y);
  gate.fraction = std::max(gate.fraction, circuit_.gates[y].fraction);
  return append(std::move(gate));
}

GateId CircuitBuilder::concat(const std::vector<GateId>& parts, std::uint32_t rows) {
  Gate gate{.kind = GateKind::kConcat, .inputs = parts};
  gate.window.batch = rows;
  for (const GateId part : parts) {
    gate.size = narrow_size(std::uint64_t{gate.size} + circuit_.gates[part].size);
    gate.fraction = std::max(gate.fraction, circuit_.gates[part].fraction);
  }
  return append(std::move(gate));
}

GateId CircuitBuilder::piecewise(GateId x, const Polyline& line) {
  const auto& points = line.points;
  std::vector<double> slopes{line.slope_before};
  for (std::size_t i = 1; i < points.size(); ++i)
    slopes.push_back((points[i].second - points[i - 1].second) / (points[i].first - points[i - 1].first));
  slopes.push_back(line.slope_after);
  const bool whole = std::ranges::all_of(slopes, [](double slope) { return slope == std::round(slope); });
  const std::uint32_t shift = whole ? 0 : kSlopeFraction;

  Gate gate = unary(GateKind::kPiecewise, with_room(x, shift));
  // Differences of rounded slopes, so that they cancel exactly where the function is flat.
  for (std::size_t i = 0; i < points.size(); ++i)
    gate.knots.push_back({to_fixed(points[i].first, gate.fraction), to_fixed(slopes[i + 1], shift) - to_fixed(slopes[i], shift)});
  gate.shift = shift;
  gate.fraction += shift;
  gate.slope = to_fixed(slopes[0], shift);
  gate.offset = static_cast<std::int64_t>(static_cast<Word>(to_fixed(points[0].second, gate.fraction)) -
                                          static_cast<Word>(gate.slope) * static_cast<Word>(gate.knots[0].position));
  return append(std::move(gate));
}

GateId CircuitBuilder::max_pool(GateId x, const Window& window) {
  // A window of one element only selects, which an average does without messages.
  if (taps(window) == 1) return average_pool(x, window, false);
  Gate gate = unary(GateKind::kMaxPool, x);
  gate.window = window;
  gate.size = narrow_size(product({window.batch, window.channels, output_plane(window)}));
  return append(std::move(gate));
}

GateId CircuitBuilder::average_pool(GateId x, const Window& window, bool count_padding) {
  const auto unpadded = [](const Axis& axis) {
    return axis.pad == 0 && tap_position(axis, axis.output - 1, axis.kernel - 1) < axis.input;
  };
  const bool one_count = count_padding || (unpadded(window.rows) && unpadded(window.columns));
  // Dividing by a power of two only moves the point.
  const auto exponent = static_cast<std::uint32_t>(std::countr_zero(taps(window)));
  const std::uint32_t shift =
      one_count && std::has_single_bit(taps(window)) ? std::min(exponent, kWeightFraction) : kWeightFraction;
  Gate gate = unary(GateKind::kAveragePool, with_room(x, shift));
  gate.window = window;
  gate.size = narrow_size(product({window.batch, window.channels, output_plane(window)}));
  gate.shift = shift;
  gate.fraction += shift;
  gate.count_padding = count_padding;
  return append(std::move(gate));
}

void CircuitBuilder::output(Output output, Activation activation) {
  circuit_.outputs.push_back(std::move(output));
  activations_.push_back(activation);
}

void CircuitBuilder::add_range_check(std::span<const CheckedValue> checked, int exponent) {
  const auto means_of = [&](GateId x, std::uint32_t block) {
    const std::uint32_t size = circuit_.gates[x].size;
    const Window window{.columns = {.input = size, .output = (size + block - 1) / block, .kernel = block, .stride = block}};
    return block == 1 ? x : average_pool(x, window, true);
  };
  // Positive where an element is too large. The limit depends on the weights, so it is one of them.
  std::vector<GateId> excesses;
  for (const CheckedValue& value : checked) {
    const std::uint32_t block = checked_block(circuit_, value);
    const GateId x = means_of(value.gate, block);
    const GateId above = add_constant(x, {{-std::ldexp(1.0, exponent) / block}}, false);
    excesses.push_back(above);
    if (value.is_signed) excesses.push_back(add(add(above, x, true), x, true));
  }
  // A step that is one bit wide, so that the device learns how many elements are too large, and not their values. It is high
  // enough that the mean of any number of them is not rounded to zero.
  constexpr double kStepHeight = 1024;
  const Polyline step{.points = {{0, 0}, {std::ldexp(1.0, -static_cast<int>(kValueFraction)), kStepHeight}}};
  const GateId steps = piecewise(concat(excesses, 1), step);
  Output output{.gate = means_of(steps, std::bit_ceil(std::min<std::uint32_t>(circuit_.gates[steps].size, kElementsMax)))};
  output.spec = {"tideline.range_check", DType::kFloat32, {1}};
  circuit_.outputs.push_back(std::move(output));
}

Status CircuitBuilder::quantise(Weights& weights) const {
  for (std::size_t index = weights.of_gate.size(); index < circuit_.gates.size(); ++index) {
    const Gate& gate = circuit_.gates[index];
    const std::vector<double>& numbers = numbers_[index];
    const std::size_t factors = gate.kind == GateKind::kLinear ? weight_count(gate) : 0;
    Words& words = weights.of_gate.emplace_back(numbers.size());
    for (std::size_t i = 0; i < words.size(); ++i) {
      if (!in_range(numbers[i])) return weight_error(index, "too large beside the others for fixed point");
      words[i] = static_cast<Word>(to_fixed(numbers[i], i < factors ? kWeightFraction : gate.fraction));
    }
  }
  return {};
}

Error CircuitBuilder::weight_error(std::size_t gate, std::string_view problem) const {
  const Origin& origin = origins_[gate];
  return {ErrorCode::kInvalidArgument,
          fmt::format("{}{} has a weight that is {}", origin.first,
                      origin.folded == origin.first ? "" : ", merged with " + origin.folded + ",", problem)};
}

Result<Lowered> CircuitBuilder::finish() && {
  TIDELINE_CHECK_OK(validate(circuit_));
  for (std::size_t index = 0; index < numbers_.size(); ++index)
    if (!std::ranges::all_of(numbers_[index],
                             [](double number) { return std::abs(number) <= std::numeric_limits<float>::max(); }))
      return weight_error(index, "not finite");
  Lowered lowered;
  lowered.scales = apply_scales(circuit_, activations_, numbers_);
  TIDELINE_CHECK_OK(quantise(lowered.weights));
  TIDELINE_CHECK_OK(estimate_rounding(circuit_, numbers_, lowered.scales));
  const std::vector<CheckedValue> checked = values_to_check(circuit_);
  const std::optional<int> exponent = safe_exponent(circuit_, lowered.weights, checked);
  lowered.scales.limit = exponent.value_or(0);
  // The decoder refuses exponents that no float32 needs.
  if (!exponent || !decode_scales(encode_scales(lowered.scales), circuit_))
    return Error{ErrorCode::kUnsupported, "no scales keep the values of these layers within the fixed-point range"};
  if (!checked.empty()) {
    add_range_check(checked, *exponent);
    TIDELINE_CHECK_OK(validate(circuit_));
    TIDELINE_CHECK_OK(quantise(lowered.weights));
  }
  lowered.circuit = std::move(circuit_);
  return lowered;
}

}  // namespace tideline::twoparty
