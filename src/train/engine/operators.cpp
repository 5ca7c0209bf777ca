#include "train/engine/operators.h"

#include <limits>

#include <ATen/CPUGeneratorImpl.h>
#include <c10/core/GradMode.h>
#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "train/engine/operator_call.h"

namespace tideline::train {
namespace {

// How a window lies over a picture: padding in front and behind, and what hangs over behind because of ceil_mode.
struct Window {
  Dims kernel, stride, dilation;
  Dims before{0, 0}, after{0, 0}, over{0, 0};
  bool is_even() const { return before == after && over == Dims{0, 0}; }
};

Window window_of(const NetNode& node, const at::Tensor& x, Dims kernel) {
  if (x.dim() != 4)
    throw Refusal{fmt::format("tensors of {} dimensions cannot be trained; (N, C, L) or (N, C, H, W) is needed", x.dim())};
  if (kernel.size() != 2) throw Refusal{"only kernels of one or two dimensions can be trained"};
  Window window{.kernel = std::move(kernel),
                .stride = node.integers_or("strides", {1, 1}),
                .dilation = node.integers_or("dilations", {1, 1})};
  const Dims pads = node.integers_or("pads", {0, 0, 0, 0});
  if (window.stride.size() != 2 || window.dilation.size() != 2 || pads.size() != 4)
    throw Refusal{"strides, dilations or pads are not those of two dimensions"};
  const std::string automatic = node.text_or("auto_pad", "NOTSET");
  for (std::size_t i = 0; i < 2; ++i) {
    const std::int64_t size = x.size(static_cast<std::int64_t>(i) + 2);
    const std::int64_t stride = window.stride[i];
    const auto is_size = [](std::int64_t value, std::int64_t least) { return value >= least && value <= limits::kImageSideMax; };
    if (!is_size(stride, 1) || !is_size(window.dilation[i], 1) || !is_size(window.kernel[i], 1) || !is_size(pads[i], 0) ||
        !is_size(pads[i + 2], 0))
      throw Refusal{fmt::format("a kernel, stride, dilation or padding is out of its range (up to {})", limits::kImageSideMax)};

    const std::int64_t reach = (window.kernel[i] - 1) * window.dilation[i] + 1;
    if (automatic == "SAME_UPPER" || automatic == "SAME_LOWER") {
      const std::int64_t total = std::max<std::int64_t>(((size + stride - 1) / stride - 1) * stride + reach - size, 0);
      const std::int64_t less = total / 2;
      window.before[i] = automatic == "SAME_UPPER" ? less : total - less;
      window.after[i] = total - window.before[i];
    } else if (automatic != "VALID") {
      window.before[i] = pads[i];
      window.after[i] = pads[i + 2];
    }
    if (node.integer_or("ceil_mode", 0) != 0) {
      const std::int64_t free = size + window.before[i] + window.after[i] - reach;
      std::int64_t steps = (free + stride - 1) / stride;
      // A window must begin within the picture or the padding before it.
      if (steps * stride >= size + window.before[i]) --steps;
      window.over[i] = std::max<std::int64_t>(steps * stride - free, 0);
    }
  }
  return window;
}

at::Tensor padded(const at::Tensor& x, const Window& window, double value) {
  return at::constant_pad_nd(
      x, Dims{window.before[1], window.after[1] + window.over[1], window.before[0], window.after[0] + window.over[0]}, value);
}

at::Tensor conv(const Call& call) {
  const at::Tensor& weight = call.in.at(1);
  if (weight.dim() != 4) throw Refusal{"only convolutions of one or two dimensions can be trained"};
  const Window window = window_of(call.node, call.in.at(0), {weight.size(2), weight.size(3)});
  const auto bias = call.has(2) ? c10::optional<at::Tensor>(call.in.at(2)) : c10::nullopt;
  const std::int64_t group = call.node.integer_or("group", 1);
  if (window.is_even()) return at::conv2d(call.in.at(0), weight, bias, window.stride, window.before, window.dilation, group);
  return at::conv2d(padded(call.in.at(0), window, 0), weight, bias, window.stride, Dims{0, 0}, window.dilation, group);
}

at::Tensor conv_transpose(const Call& call) {
  const at::Tensor &x = call.in.at(0), &weight = call.in.at(1);
  if (weight.dim() != 4) throw Refusal{"only convolutions of one or two dimensions can be trained"};
  if (call.node.text_or("auto_pad", "NOTSET").starts_with("SAME") || call.node.integers.contains("output_shape"))
    throw Refusal{"only explicit pads can be trained, not auto_pad or output_shape"};
  const Window window = window_of(call.node, x, {weight.size(2), weight.size(3)});
  const Dims extra = call.node.integers_or("output_padding", {0, 0});
  if (extra.size() != 2 || std::ranges::any_of(extra, [](std::int64_t n) { return n < 0 || n > limits::kImageSideMax; }))
    throw Refusal{"output_padding is out of its range"};
  const std::int64_t group = call.node.integer_or("group", 1);
  if (group < 1 || group > weight.size(0)) throw Refusal{"the group is out of its range"};
  const auto side = [&](std::size_t i) {
    return x.size(static_cast<std::int64_t>(i) + 2) * window.stride[i] + window.kernel[i] * window.dilation[i] + extra[i];
  };
  check_size({x.size(0), weight.size(1) * group, side(0), side(1)});
  // Torch pads both sides alike, so the full result is cropped here.
  const at::Tensor full = at::conv_transpose2d(x, weight, {}, window.stride, Dims{0, 0}, Dims{0, 0}, group, window.dilation);
  const at::Tensor y = at::constant_pad_nd(
      full, Dims{-window.before[1], extra[1] - window.after[1], -window.before[0], extra[0] - window.after[0]}, 0);
  return call.has(2) ? y + call.in.at(2).reshape({-1, 1, 1}) : y;
}

at::Tensor max_pool(const Call& call) {
  const Window window = window_of(call.node, call.in.at(0), call.node.integers_or("kernel_shape", {}));
  const bool is_plain = window.is_even() && 2 * window.before[0] <= window.kernel[0] && 2 * window.before[1] <= window.kernel[1];
  if (is_plain) return at::max_pool2d(call.in.at(0), window.kernel, window.stride, window.before, window.dilation);
  return at::max_pool2d(padded(call.in.at(0), window, -std::numeric_limits<double>::infinity()), window.kernel, window.stride,
                        Dims{0, 0}, window.dilation);
}

at::Tensor average_pool(const Call& call) {
  const at::Tensor& x = call.in.at(0);
  const Window window = window_of(call.node, x, call.node.integers_or("kernel_shape", {}));
  if (window.dilation != Dims{1, 1}) throw Refusal{"average pools with dilations cannot be trained"};
  if (window.before == Dims{0, 0} && window.is_even()) return at::avg_pool2d(x, window.kernel, window.stride);
  // The mean over what counts: the picture, the padding when the node says so, never what hangs over.
  at::Tensor counts = at::ones({1, 1, x.size(2), x.size(3)}, x.options().requires_grad(false));
  const bool with_padding = call.node.integer_or("count_include_pad", 0) != 0;
  Window padding = window, over = window;
  padding.over = {0, 0};
  over.before = over.after = {0, 0};
  counts = padded(padded(counts, padding, with_padding ? 1 : 0), over, 0);
  return at::avg_pool2d(padded(x, window, 0), window.kernel, window.stride) /
         at::avg_pool2d(counts, window.kernel, window.stride);
}

// Runs a 2-D convolution or pool; on a series (N, C, L), as on an image of height 1.
at::Tensor in_two_dimensions(const Call& call, at::Tensor (*operation)(const Call&)) {
  if (call.in.at(0).dim() != 3) return operation(call);
  NetNode node = call.node;
  for (auto& [key, values] : node.integers) {
    const bool is_pads = key == "pads";
    if (values.size() != (is_pads ? 2 : 1)) throw Refusal{fmt::format("{} is not that of one dimension", printable(key))};
    values = is_pads ? Dims{0, values[0], 0, values[1]} : Dims{key == "output_padding" ? 0 : 1, values[0]};
  }
  Inputs inputs = call.in;
  inputs[0] = inputs[0].unsqueeze(2);
  if (call.has(1)) inputs[1] = inputs[1].unsqueeze(2);
  return operation(Call{call.graph, node, call.mode, inputs}).squeeze(2);
}

at::Tensor batch_norm(const Call& call) {
  if (call.in.size() < 5) throw Refusal{"scale, bias, mean and variance are expected"};
  const double epsilon = call.node.number_or("epsilon", 1e-5F);
  if (!call.mode.training)
    return at::batch_norm(call.in.at(0), call.in.at(1), call.in.at(2), call.in.at(3), call.in.at(4), false, 0, epsilon, false);
  // Torch's running variance is that of a sample; ONNX's is that of the population, so both are taken at full weight and mixed
  // here. ONNX's momentum is the part that stays.
  at::Tensor mean = at::zeros_like(call.in.at(3));
  at::Tensor variance = at::zeros_like(call.in.at(4));
  at::Tensor y = at::batch_norm(call.in.at(0), call.in.at(1), call.in.at(2), mean, variance, true, 1.0, epsilon, false);
  const c10::NoGradGuard no_gradients;
  const double keep = call.node.number_or("momentum", 0.9F);
  const auto count = static_cast<double>(call.in.at(0).numel() / call.in.at(0).size(1));
  // Not in place: the backward run has taken note of both.
  const at::Tensor population = count < 2 ? at::zeros_like(variance) : variance * ((count - 1) / count);
  at::Tensor running_mean = call.in.at(3), running_variance = call.in.at(4);
  running_mean.mul_(keep).add_(mean, 1 - keep);
  running_variance.mul_(keep).add_(population, 1 - keep);
  return y;
}

at::Tensor lrn(const Call& call) {
  const at::Tensor& x = call.in.at(0);
  const std::int64_t size = call.node.integer_or("size", 1);
  const double alpha = call.node.number_or("alpha", 1e-4F);
  const double beta = call.node.number_or("beta", 0.75F);
  const double bias = call.node.number_or("bias", 1);
  if (x.dim() != 4 || size < 1) throw Refusal{"LRN takes a size of at least 1 and four dimensions (N, C, H, W)"};
  const at::Tensor squares = at::constant_pad_nd((x * x).unsqueeze(1), Dims{0, 0, 0, 0, (size - 1) / 2, size / 2}, 0);
  const at::Tensor mean = at::avg_pool3d(squares, Dims{size, 1, 1}, Dims{1, 1, 1}).squeeze(1);
  return x / (mean * alpha + bias).pow(beta);
}

at::Tensor gemm(const Call& call) {
  const at::Tensor a = call.node.integer_or("transA", 0) != 0 ? call.in.at(0).t() : call.in.at(0);
  const at::Tensor b = call.node.integer_or("transB", 0) != 0 ? call.in.at(1).t() : call.in.at(1);
  const double alpha = call.node.number_or("alpha", 1);
  const double beta = call.node.number_or("beta", 1);
  if (call.has(2)) return at::addmm(call.in.at(2), a, b, beta, alpha);
  const at::Tensor product = at::mm(a, b);
  return alpha == 1 ? product : product * alpha;
}

at::Tensor clip(const Call& call) {
  const auto bound = [&](std::size_t i) { return call.has(i) ? c10::optional<at::Tensor>(call.in[i]) : c10::nullopt; };
  if ((call.has(1) && call.in[1].requires_grad()) || (call.has(2) && call.in[2].requires_grad()))
    return at::clamp(call.in.at(0), bound(1), bound(2));
  c10::optional<at::Scalar> low, high;
  if (call.node.number.count("min") != 0) low = call.node.number.at("min");
  if (call.node.number.count("max") != 0) high = call.node.number.at("max");
  if (call.has(1)) low = call.in.at(1).item();
  if (call.has(2)) high = call.in.at(2).item();
  if (!low && !high) return call.in.at(0);
  return at::clamp(call.in.at(0), low, high);
}

at::Tensor flattened(const at::Tensor& x, std::int64_t axis) {
  if (axis < 0) axis += x.dim();
  if (axis < 0 || axis > x.dim()) throw Refusal{"the axis lies outside the tensor"};
  std::int64_t rows = 1;
  for (std::int64_t i = 0; i < axis; ++i) rows *= x.size(i);
  return x.reshape({rows, rows == 0 ? 0 : x.numel() / rows});
}

at::Tensor softmax(const Call& call) {
  if (call.graph.opset >= 13) return at::softmax(call.in.at(0), call.node.integer_or("axis", -1));
  return at::softmax(flattened(call.in.at(0), call.node.integer_or("axis", 1)), 1).reshape(call.in.at(0).sizes());
}

at::Tensor dropout(const Call& call) {
  double ratio = call.node.number_or("ratio", 0.5F);
  if (call.has(1)) ratio = call.in.at(1).item().toDouble();
  if (!call.mode.training || ratio <= 0) return call.in.at(0);
  if (ratio >= 1) throw Refusal{"a ratio of 1 drops everything"};
  const at::Tensor mask = at::empty_like(call.in.at(0).detach()).bernoulli_(1 - ratio, call.mode.random);
  return call.in.at(0) * mask / (1 - ratio);
}

// Over the axes that the node names: an attribute, or from opset 18 on its second input.
at::Tensor reduce(const Call& call) {
  const Dims axes = call.list(1, "axes");
  if (axes.empty()) throw Refusal{"the axes must be named to be trained"};
  const bool keeps = call.node.integer_or("keepdims", 1) != 0;
  if (call.node.type == "ReduceSum") return call.in.at(0).sum(axes, keeps);
  return call.node.type == "ReduceMax" ? at::amax(call.in.at(0), axes, keeps) : call.in.at(0).mean(axes, keeps);
}

// Sum, Min and Max take any number of inputs.
at::Tensor combine(const Call& call) {
  const std::string& type = call.node.type;
  at::Tensor y = call.in.at(0);
  for (std::size_t i = 1; i < call.in.size(); ++i)
    y = type == "Sum" ? y + call.in[i] : type == "Min" ? at::minimum(y, call.in[i]) : at::maximum(y, call.in[i]);
  return y;
}

at::Tensor hard_sigmoid(const Call& call) {
  return at::clamp(call.in.at(0) * call.node.number_or("alpha", 0.2F) + call.node.number_or("beta", 0.5F), 0, 1);
}

at::Tensor quotient(const at::Tensor& a, const at::Tensor& b) {
  if (a.is_floating_point() || b.is_floating_point()) return a / b;
  // The smallest integer divided by -1 would end the process.
  return (a.to(at::kDouble) / b).trunc().to(at::kLong);
}

at::Tensor apply(const Call& call) {
  const std::string& type = call.node.type;
  const at::Tensor& x = call.in.at(0);
  if (type == "Conv") return in_two_dimensions(call, conv);
  if (type == "ConvTranspose") return in_two_dimensions(call, conv_transpose);
  if (type == "Gemm") return gemm(call);
  if (type == "MatMul") return at::matmul(x, call.in.at(1));
  if (type == "BatchNormalization") return batch_norm(call);
  if (type == "Relu") return at::relu(x);
  if (type == "Clip") return clip(call);
  if (type == "LeakyRelu") return at::leaky_relu(x, call.node.number_or("alpha", 0.01F));
  if (type == "Sigmoid") return at::sigmoid(x);
  if (type == "HardSigmoid") return hard_sigmoid(call);
  if (type == "HardSwish") return at::hardswish(x);
  if (type == "PRelu") return at::where(x < 0, x * call.in.at(1), x);
  if (type == "Tanh") return at::tanh(x);
  if (type == "Softmax") return softmax(call);
  if (type == "MaxPool") return in_two_dimensions(call, max_pool);
  if (type == "AveragePool") return in_two_dimensions(call, average_pool);
  if (type == "GlobalAveragePool") return x.mean(x.dim() == 3 ? Dims{2} : Dims{2, 3}, true);
  if (type == "LRN") return lrn(call);
  if (type == "Flatten") return flattened(x, call.node.integer_or("axis", 1));
  if (type == "Concat") return at::cat(call.in, call.node.integer_or("axis", 0));
  if (type == "Add") return x + call.in.at(1);
  if (type == "Mul") return x * call.in.at(1);
  if (type == "Sub") return x - call.in.at(1);
  if (type == "Div") return quotient(x, call.in.at(1));
  if (type == "Pow") return at::pow(x, call.in.at(1));
  if (type == "Sum" || type == "Min" || type == "Max") return combine(call);
  if (type == "Abs") return at::abs(x);
  if (type == "Neg") return -x;
  if (type == "Sqrt") return at::sqrt(x);
  if (type == "Exp") return at::exp(x);
  if (type == "Erf") return at::erf(x);
  if (type.starts_with("Reduce")) return reduce(call);
  if (type == "Dropout") return dropout(call);
  if (type == "Identity") return x;
  if (at::Tensor y = apply_layout(call); y.defined()) return y;
  if (at::Tensor y = apply_step(call); y.defined()) return y;
  throw Refusal{"the operator is not implemented"};
}

}  // namespace

Values starting_values(const NetGraph& graph, at::ScalarType type) {
  Values values(graph.tensors.size());
  for (std::size_t i = 0; i < values.size(); ++i) {
    const NetTensor& tensor = graph.tensors[i];
    if (tensor.role == TensorRole::kActivation || tensor.role == TensorRole::kInput) continue;
    if (tensor.is_left_out) continue;
    if (tensor.is_integer)
      values[i] = at::tensor(tensor.integers, at::kLong).reshape(tensor.shape);
    else
      values[i] = at::tensor(tensor.floats, at::kFloat).to(type).reshape(tensor.shape).clone();
    if (tensor.role == TensorRole::kParameter) values[i].requires_grad_(true);
  }
  return values;
}

Status run_nodes(const NetGraph& graph, NodeRange range, const Mode& mode, const std::vector<char>& keep, Values& values) {
  std::vector<std::size_t> last_use(graph.tensors.size(), 0);
  for (std::size_t k = range.first; k < range.last; ++k)
    for (const int input : graph.nodes[k].inputs)
      if (graph.runs(k, range.last) && input != kNoTensor) last_use[static_cast<std::size_t>(input)] = k;
  for (std::size_t k = range.first; k < range.last; ++k) {
    const NetNode& node = graph.nodes[k];
    if (node.type == "Constant" || !graph.runs(k, range.last)) continue;
    Inputs inputs;
    for (const int input : node.inputs)
      inputs.push_back(input == kNoTensor ? at::Tensor() : values[static_cast<std::size_t>(input)]);
    const auto failed = [&](std::string_view why) {
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("{} '{}': {}", node.type, printable(node.name), why.substr(0, why.find('\n')))};
    };
    try {
      const Call call{graph, node, mode, inputs};
      const Inputs results = node.type == "Split" ? split_parts(call) : Inputs{apply(call)};
      for (std::size_t i = 0; i < node.outputs.size(); ++i) {
        const auto output = static_cast<std::size_t>(node.outputs[i]);
        values[output] = results.at(i);
        if (mode.activation_bytes != nullptr && graph.tensors[output].has_batch && results[i].requires_grad())
          *mode.activation_bytes += results[i].nbytes();
      }
    } catch (const Refusal& refusal) {
      return failed(refusal.message);
    } catch (const c10::Error& error) {
      return failed(error.what_without_backtrace());
    } catch (const std::bad_alloc&) {
      return Error{ErrorCode::kOverloaded,
                   fmt::format("out of memory in {} '{}': take a smaller batch", node.type, printable(node.name))};
    } catch (const std::exception& error) {
      return failed(error.what());
    }
    for (const int input : node.inputs) {
      if (input == kNoTensor) continue;
      const auto i = static_cast<std::size_t>(input);
      const bool is_fixed = graph.tensors[i].role != TensorRole::kActivation && graph.tensors[i].role != TensorRole::kInput;
      if (!is_fixed && keep[i] == 0 && last_use[i] == k) values[i] = at::Tensor();
    }
  }
  return {};
}

}  // namespace tideline::train
