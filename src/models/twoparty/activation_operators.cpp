#include <algorithm>
#include <array>
#include <cmath>
#include <limits>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "models/model/node_attributes.h"
#include "models/twoparty/fixed_point.h"
#include "models/twoparty/geometry.h"
#include "models/twoparty/operators.h"

namespace tideline::twoparty {
namespace {

// Within 0.002 of tanh everywhere: from 0 on, each chord is the longest that stays within 0.0018 of the curve on both sides.
Polyline tanh_line() {
  constexpr std::array<std::pair<double, double>, 10> kPositiveHalf{{{144, 0.27586},
                                                                     {253, 0.45930},
                                                                     {352, 0.59817},
                                                                     {452, 0.70963},
                                                                     {560, 0.80004},
                                                                     {682, 0.87154},
                                                                     {830, 0.92658},
                                                                     {1027, 0.96624},
                                                                     {1336, 0.99103},
                                                                     {1618, 0.99821}}};  // x in 512ths
  Polyline line;
  for (const auto& [x, y] : kPositiveHalf) {
    line.points.insert(line.points.begin(), {-x / 512, -y});
    line.points.emplace_back(x / 512, y);
  }
  return line;
}

// sigmoid(x) = (1 + tanh(x / 2)) / 2
Polyline sigmoid_line() {
  Polyline line = tanh_line();
  for (auto& [x, y] : line.points) {
    x *= 2;
    y = (1 + y) / 2;
  }
  return line;
}

Result<double> clip_bound(const Lowering& g, const Node& node, int index, std::string_view attribute, double fallback) {
  if (!has_input(node, index)) return real_attribute(node, attribute, fallback);
  TIDELINE_TRY(const Constant bound, g.constant_input(node, index));
  if (bound.numbers.size() != 1) return malformed("a bound must be one number");
  return bound.numbers[0];
}

// Whether only outputs of the graph read the tensor, directly or in another shape. Exporters add a few views at most.
bool is_final(Lowering& g, const std::string& name, int views_max = 8) {
  constexpr std::array<std::string_view, 7> kViews{"Cast", "Dropout", "Flatten", "Identity", "Reshape", "Squeeze", "Unsqueeze"};
  const std::vector<const Node*>& readers = g.readers[name];
  const auto passes_on = [&](const Node* reader) {
    return std::ranges::count(kViews, reader->op_type()) > 0 && reader->output_size() > 0 && views_max > 0 &&
           is_final(g, reader->output(0), views_max - 1);
  };
  const auto nodes = std::ranges::count_if(readers, [](const Node* reader) { return reader != nullptr; });
  return nodes <= 1 && std::ranges::all_of(readers, [&](const Node* reader) { return reader == nullptr || passes_on(reader); });
}

// Over the axes [first, end) of x.
Operand reduce(Lowering& g, const Operand& x, std::size_t first, std::size_t end, bool maximum, bool keep_axes) {
  const std::uint32_t count = extent(x.shape, first, end);
  const std::uint32_t inner = extent(x.shape, end, x.shape.size());
  const Window window{.channels = extent(x.shape, 0, first),
                      .rows = {.input = count, .kernel = count},
                      .columns = {.input = inner, .output = inner}};
  Shape shape;
  for (std::size_t axis = 0; axis < x.shape.size(); ++axis) {
    const bool reduced = axis >= first && axis < end;
    if (!reduced || keep_axes) shape.push_back(reduced ? 1 : x.shape[axis]);
  }
  return shared_operand(maximum ? g.builder.max_pool(*x.gate, window) : g.builder.average_pool(*x.gate, window, false), shape);
}

}  // namespace

Result<Operand> lower_clip(Lowering& g, const Node& node) {
  constexpr double kNone = std::numeric_limits<double>::infinity();
  TIDELINE_TRY(Operand x, g.shared_input(node, 0));
  TIDELINE_TRY(const double low, clip_bound(g, node, 1, "min", node.op_type() == "Relu" ? 0 : -kNone));
  TIDELINE_TRY(const double high, clip_bound(g, node, 2, "max", kNone));
  if (!(low < kMagnitudeLimit && high > -kMagnitudeLimit)) return malformed("its bounds leave no value in the fixed-point range");
  // A bound outside the range never applies.
  Polyline line{.slope_before = in_range(low) ? 0.0 : 1.0, .slope_after = in_range(high) ? 0.0 : 1.0};
  if (in_range(low) && low < high) line.points.emplace_back(low, low);
  if (in_range(high)) line.points.emplace_back(high, high);
  if (line.points.empty()) return x;
  const std::vector<const Node*>& readers = g.readers[node.output(0)];
  if (readers.size() != 1 || readers[0] == nullptr || readers[0]->op_type() != "MaxPool")
    return shared_operand(g.builder.piecewise(*x.gate, line), x.shape);
  x.deferred = std::move(line);
  return x;
}

Result<Operand> lower_activation(Lowering& g, const Node& node) {
  TIDELINE_TRY(Operand x, g.shared_input(node, 0));
  Polyline line;
  if (node.op_type() == "LeakyRelu") {
    line = {{{0, 0}}, real_attribute(node, "alpha", 0.01), 1};
    if (!in_range(line.slope_before)) return malformed("its alpha is out of range");
  } else if (node.op_type() == "HardSigmoid") {
    const double alpha = real_attribute(node, "alpha", 0.2), beta = real_attribute(node, "beta", 0.5);
    // A smaller slope would lose too much to rounding.
    if (!(alpha >= 0.01 && alpha <= 100 && std::abs(beta) <= 100))
      return unsupported("its alpha must be from 0.01 to 100, and its beta from -100 to 100");
    line.points = {{-beta / alpha, 0}, {(1 - beta) / alpha, 1}};
  } else {
    const bool is_tanh = node.op_type() == "Tanh";
    if (is_final(g, node.output(0))) {
      x.activation = is_tanh ? Activation::kTanh : Activation::kSigmoid;
      return x;
    }
    line = is_tanh ? tanh_line() : sigmoid_line();
    g.approximations.insert(fmt::format("{} is approximated by a piecewise-linear function, with an error of at most {}",
                                        node.op_type(), is_tanh ? 0.002 : 0.001));
  }
  return shared_operand(g.builder.piecewise(*x.gate, line), x.shape);
}

Result<Operand> lower_pool(Lowering& g, const Node& node) {
  TIDELINE_TRY(const Operand x, g.shared_input(node, 0));
  TIDELINE_TRY(const SlidingWindow sliding, window_over(node, x, list_attribute(node, "kernel_shape")));
  if (node.op_type() == "MaxPool") {
    const GateId pooled = g.builder.max_pool(*x.gate, sliding.window);
    return shared_operand(x.deferred ? g.builder.piecewise(pooled, *x.deferred) : pooled, sliding.output);
  }
  const bool count_padding = integer_attribute(node, "count_include_pad", 0) != 0;
  const bool padded = std::ranges::any_of(list_attribute(node, "pads"), [](std::int64_t pad) { return pad != 0; });
  if (x.padding) {
    // The zeros of a Pad count, and the gate has one rule for all padding.
    const onnx::AttributeProto* mode = find_attribute(node, "auto_pad");
    const bool pads_itself = padded || (mode != nullptr && mode->s().starts_with("SAME"));
    const auto reads_input = [](const Axis& axis) {
      return axis.dilation == 1 && axis.pad < axis.kernel && tap_position(axis, axis.output - 1, 0) < axis.input;
    };
    if (pads_itself || sliding.overhangs || !reads_input(sliding.window.rows) || !reads_input(sliding.window.columns))
      return unsupported("behind a Pad it must have no padding of its own, and each window must reach the input");
    return shared_operand(g.builder.average_pool(*x.gate, sliding.window, true), sliding.output);
  }
  if (count_padding && sliding.overhangs && padded) return unsupported("ceil_mode cannot be combined with count_include_pad");
  return shared_operand(g.builder.average_pool(*x.gate, sliding.window, count_padding && !sliding.overhangs), sliding.output);
}

Result<Operand> lower_global_pool(Lowering& g, const Node& node) {
  TIDELINE_TRY(const Operand x, g.shared_input(node, 0));
  if (x.shape.size() < 3) return malformed("it needs a spatial axis");
  return reduce(g, x, 2, x.shape.size(), node.op_type() == "GlobalMaxPool", true);
}

Result<Operand> lower_reduce(Lowering& g, const Node& node) {
  TIDELINE_TRY(const Operand x, g.shared_input(node, 0));
  TIDELINE_TRY(const Shape list, g.integer_list(node, "axes"));
  std::set<std::size_t> axes;
  for (const std::int64_t axis : list) {
    TIDELINE_TRY(const std::size_t index, axis_index(axis, x.shape.size()));
    axes.insert(index);
  }
  if (axes.empty() || *axes.rbegin() - *axes.begin() + 1 != axes.size()) return unsupported("it must name adjacent axes");
  return reduce(g, x, *axes.begin(), *axes.rbegin() + 1, node.op_type() == "ReduceMax",
                integer_attribute(node, "keepdims", 1) != 0);
}

}  // namespace tideline::twoparty
