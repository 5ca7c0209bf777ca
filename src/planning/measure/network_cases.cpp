#include "planning/measure/network_cases.h"

#include <algorithm>
#include <cmath>
#include <string>

namespace tideline {
namespace {

using zoo::OnnxBuilder;
using zoo::Value;

// Of one network: a small host must get through it too.
constexpr std::int64_t kNetworkMacsMax = 400'000'000;
constexpr std::int64_t kNetworkElementsMax = 1'600'000;
constexpr std::int64_t kNetworkWeightsMax = 4'000'000;

// SplitMix64: the same numbers on every machine.
class Dice {
 public:
  explicit Dice(std::uint64_t seed) : state_(seed) {}
  double next() {
    state_ += 0x9e3779b97f4a7c15u;
    std::uint64_t z = state_;
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
    return static_cast<double>((z ^ (z >> 31)) >> 11) * 0x1p-53;
  }
  // Spread evenly between the logarithms of both ends.
  std::int64_t size(std::int64_t low, std::int64_t high) {
    const double ratio = static_cast<double>(high + 1) / static_cast<double>(low);
    return std::clamp(static_cast<std::int64_t>(static_cast<double>(low) * std::pow(ratio, next())), low, high);
  }
  std::int64_t channels(std::int64_t low, std::int64_t high) {
    const std::int64_t count = size(low, high);
    if (next() < 0.15) return count;
    const std::int64_t step = count < 64 ? 8 : 16;
    return std::max(low, (count + step / 2) / step * step);
  }
  bool chance(double share) { return next() < share; }

 private:
  std::uint64_t state_;
};

class NetworkWriter {
 public:
  NetworkWriter(OnnxBuilder& onnx, NetworkStyle style, std::uint32_t index)
      : onnx_(onnx), dice_((std::uint64_t{index} << 8) + static_cast<std::uint64_t>(style) + 1) {}

  Value write(NetworkStyle style) {
    if (style == NetworkStyle::kAttention) return write_attention();
    const std::int64_t side = dice_.size(5, 160);
    const std::int64_t most = std::max<std::int64_t>(8, std::min<std::int64_t>(768, kNetworkElementsMax / (side * side)));
    const bool is_image = style == NetworkStyle::kPlain && dice_.chance(0.4);
    const std::int64_t channels = is_image ? 3 : dice_.channels(8, most);
    // Half of the planes are square, the others up to thirty times as wide as high, or three times as high as wide.
    const double flatness = dice_.chance(0.5) ? 1 : std::exp2(3.3 * dice_.next() - 0.8);
    const std::int64_t height = std::max<std::int64_t>(1, std::llround(static_cast<double>(side) / flatness));
    Value x = onnx_.unary("Neg", "warm.x", onnx_.input("x", {1, channels, height, side * side / height}));
    // A gated layer is up to twenty kernels, and a sample has limits::kCalibrationPartsMax at the most.
    const std::int64_t layers =
        style == NetworkStyle::kPlain ? dice_.size(3, 7) : dice_.size(1, style == NetworkStyle::kGated ? 2 : 3);
    for (std::int64_t i = 0; i < layers; ++i) {
      switch (style) {
        case NetworkStyle::kPlain: x = plain(x); break;
        case NetworkStyle::kResidual: x = residual(x); break;
        case NetworkStyle::kSeparable: x = separable(x); break;
        case NetworkStyle::kBranches: x = branches(x); break;
        case NetworkStyle::kGated: x = gated(x); break;
        case NetworkStyle::kShuffled: x = shuffled(x); break;
        case NetworkStyle::kDense: x = dense(x); break;
        case NetworkStyle::kAttention: break;
      }
      const std::int64_t now = std::min(x.shape[2], x.shape[3]);
      if (now >= 6 && dice_.chance(style == NetworkStyle::kSeparable ? 0.05 : 0.2)) x = max_pool(x);
    }
    return x;
  }

 private:
  std::string name(const char* what) { return what + std::to_string(count_++); }

  // As many of the wanted channels as what is left of the work and the weights allows.
  std::int64_t affordable(const Value& x, std::int64_t wanted, std::int64_t window, std::int64_t stride) const {
    const std::int64_t places = std::max<std::int64_t>(1, x.shape[2] * x.shape[3] / (stride * stride));
    const std::int64_t work = std::max<std::int64_t>(1, kNetworkMacsMax / 5 / (x.channels() * window * places));
    const std::int64_t weights = std::max<std::int64_t>(1, kNetworkWeightsMax / 3 / (x.channels() * window));
    const std::int64_t most = std::min({work, weights, std::max<std::int64_t>(1, kNetworkElementsMax / places)});
    return wanted <= most ? wanted : (most >= 16 ? most / 16 * 16 : most);
  }

  Value conv(const Value& x, std::int64_t out, zoo::Pair kernel, std::int64_t stride = 1) {
    return onnx_.conv(name("conv"), x,
                      {.channels = affordable(x, out, kernel[0] * kernel[1], stride),
                       .kernel = kernel,
                       .stride = {stride, stride},
                       .pad = {kernel[0] / 2, kernel[1] / 2}});
  }
  Value depthwise(const Value& x, std::int64_t kernel, std::int64_t stride) {
    return onnx_.conv(name("depthwise"), x,
                      {.channels = x.channels(),
                       .kernel = {kernel, kernel},
                       .stride = {stride, stride},
                       .pad = {kernel / 2, kernel / 2},
                       .groups = x.channels()});
  }
  Value activation(const Value& x) {
    const double kind = dice_.next();
    if (kind < 0.55) return onnx_.relu(name("relu"), x);
    if (kind < 0.7) return onnx_.relu6(name("relu6"), x);
    if (kind < 0.8) return onnx_.leaky_relu(name("leaky"), x, 0.1f);
    if (kind < 0.9) return onnx_.relu(name("relu"), onnx_.batch_norm(name("norm"), x));
    return x;
  }
  Value max_pool(const Value& x) {
    const std::int64_t kernel = dice_.chance(0.5) ? 2 : 3;
    return onnx_.max_pool(name("pool"), x, {.kernel = kernel, .stride = 2, .pad = kernel == 3 ? 1 : 0});
  }
  std::int64_t stride_of(const Value& x) { return x.shape[2] >= 8 && dice_.chance(0.2) ? 2 : 1; }
  std::int64_t window() {
    const double kind = dice_.next();
    if (kind < 0.3) return 1;
    if (kind < 0.8) return 3;
    return kind < 0.93 ? 5 : 7;
  }

  Value plain(const Value& x) {
    std::int64_t kernel = window();
    if (x.channels() == 3) kernel = std::max<std::int64_t>(kernel, 3);
    const std::int64_t stride = x.channels() == 3 && dice_.chance(0.6) ? 2 : stride_of(x);
    return activation(conv(x, dice_.channels(8, 768), {kernel, kernel}, stride));
  }
  // Narrow, square, wide, and the sum with what went in.
  Value residual(const Value& x) {
    const std::int64_t middle = std::max<std::int64_t>(8, dice_.channels(8, 256));
    Value y = onnx_.relu(name("relu"), conv(x, middle, {1, 1}));
    const std::int64_t stride = stride_of(x);
    y = onnx_.relu(name("relu"), conv(y, middle, {3, 3}, stride));
    const bool keeps = stride == 1 && dice_.chance(0.7);
    const std::int64_t wide = keeps ? x.channels() : affordable(x, dice_.channels(16, 1024), 1, stride);
    const Value shortcut = keeps ? x : onnx_.conv(name("conv"), x, {.channels = wide, .stride = {stride, stride}});
    y = onnx_.conv(name("conv"), y, {.channels = wide});
    return onnx_.relu(name("relu"), onnx_.add(name("sum"), y, shortcut));
  }
  Value separable(const Value& x) {
    const bool widens = dice_.chance(0.6);
    Value y = x;
    if (widens) y = onnx_.relu6(name("relu6"), conv(y, x.channels() * dice_.size(2, 6), {1, 1}));
    const std::int64_t stride = stride_of(x);
    y = onnx_.relu6(name("relu6"), depthwise(y, dice_.chance(0.75) ? 3 : 5, stride));
    if (widens && stride == 1 && dice_.chance(0.6))
      return onnx_.add(name("sum"), onnx_.conv(name("conv"), y, {.channels = x.channels()}), x);
    y = conv(y, dice_.channels(8, 512), {1, 1});
    return widens ? y : activation(y);
  }
  Value branches(const Value& x) {
    std::vector<Value> parts{onnx_.relu(name("relu"), conv(x, dice_.channels(16, 256), {1, 1}))};
    const std::int64_t more = dice_.size(1, 3);
    for (std::int64_t i = 0; i < more; ++i) {
      Value y = onnx_.relu(name("relu"), conv(x, dice_.channels(8, 192), {1, 1}));
      const std::int64_t kernel = dice_.chance(0.6) ? 3 : dice_.chance(0.5) ? 5 : 7;
      const bool is_flat = kernel > 3 && dice_.chance(0.5);
      if (is_flat) y = onnx_.relu(name("relu"), conv(y, dice_.channels(16, 256), {1, kernel}));
      parts.push_back(
          onnx_.relu(name("relu"), conv(y, dice_.channels(16, 320), is_flat ? zoo::Pair{kernel, 1} : zoo::Pair{kernel, kernel})));
    }
    return onnx_.concat(name("concat"), parts);
  }
  Value smooth(const Value& x, double kind) {
    if (kind < 0.2) return onnx_.relu(name("relu"), x);
    // Some exporters write it out.
    if (kind < 0.4) {
      const Value gate = onnx_.relu6(name("clip"), onnx_.binary("Add", name("add"), x, 3.0f));
      return onnx_.binary("Div", name("div"), onnx_.binary("Mul", name("mul"), x, gate), 6.0f);
    }
    const char* gate = kind < 0.6 ? "HardSigmoid" : "Sigmoid";
    return onnx_.binary("Mul", name("mul"), x, onnx_.unary(gate, name("gate"), x));
  }
  // Wide, one convolution for each channel, a factor for each channel out of the mean of its plane, and narrow again.
  Value gated(const Value& x) {
    const double kind = dice_.next();
    Value y = smooth(conv(x, x.channels() * dice_.size(2, 6), {1, 1}), kind);
    const std::int64_t stride = stride_of(x);
    y = smooth(depthwise(y, dice_.chance(0.5) ? 3 : 5, stride), kind);
    if (dice_.chance(0.7)) {
      Value gate = onnx_.global_average_pool(name("mean"), y);
      const std::int64_t narrow = std::min(y.channels() / 4, kNetworkWeightsMax / 12 / y.channels());
      gate = onnx_.relu(name("relu"), onnx_.conv(name("conv"), gate, {.channels = std::max<std::int64_t>(4, narrow)}));
      gate = onnx_.conv(name("conv"), gate, {.channels = y.channels()});
      y = onnx_.binary("Mul", name("mul"), y, onnx_.unary(kind < 0.6 ? "HardSigmoid" : "Sigmoid", name("gate"), gate));
    }
    if (stride == 1 && dice_.chance(0.6))
      return onnx_.add(name("sum"), onnx_.conv(name("conv"), y, {.channels = x.channels()}), x);
    return conv(y, dice_.channels(8, 256), {1, 1});
  }
  Value shuffled(const Value& x) {
    const std::int64_t half = std::max<std::int64_t>(1, x.channels() / 2);
    const std::int64_t shares = dice_.size(1, 4);
    const std::int64_t groups = half % shares == 0 ? shares : 1;
    const Value kept = onnx_.slice_channels(name("left"), x, 0, half);
    Value y = x.channels() >= 2 * half ? onnx_.slice_channels(name("right"), x, x.channels() - half, x.channels()) : kept;
    y = onnx_.relu(name("relu"), onnx_.conv(name("conv"), y, {.channels = half, .groups = groups}));
    y = depthwise(y, 3, 1);
    y = onnx_.relu(name("relu"), onnx_.conv(name("conv"), y, {.channels = half, .groups = groups}));
    y = onnx_.concat(name("concat"), {kept, y});
    const Value split = onnx_.reshape(name("split"), y, {1, 2, half, y.shape[2], y.shape[3]});
    return onnx_.reshape(name("join"), onnx_.transpose(name("swap"), split, {0, 2, 1, 3, 4}), y.shape);
  }
  Value dense(const Value& x) {
    Value y = onnx_.relu(name("relu"), onnx_.batch_norm(name("norm"), x));
    y = onnx_.relu(name("relu"), conv(y, dice_.channels(32, 192), {1, 1}));
    return onnx_.concat(name("concat"), {x, conv(y, dice_.channels(8, 64), {3, 3})});
  }

  Value write_attention() {
    const std::int64_t heads = dice_.size(1, 12);
    const std::int64_t width = heads * dice_.size(2, 8) * 8;
    const std::int64_t rows = std::clamp<std::int64_t>(kNetworkMacsMax / 24 / (width * width), 8, dice_.size(8, 400));
    Value x = onnx_.unary("Neg", "warm.x", onnx_.input("x", {1, rows, width}));
    const std::int64_t layers = std::clamp<std::int64_t>(kNetworkWeightsMax / (12 * width * width), 1, 2);
    for (std::int64_t i = 0; i < layers; ++i) {
      x = onnx_.add(name("sum"), x, attention(onnx_.layer_norm(name("norm"), x), heads));
      const Value wide = onnx_.matmul(name("matmul"), onnx_.layer_norm(name("norm"), x), width * dice_.size(2, 4));
      const Value y = dice_.chance(0.6) ? onnx_.gelu(name("gelu"), wide) : smooth(wide, 0.9);
      x = onnx_.add(name("sum"), x, onnx_.matmul(name("matmul"), y, width));
    }
    return x;
  }
  Value attention(const Value& x, std::int64_t heads) {
    const std::int64_t rows = x.shape[1];
    const std::int64_t width = x.shape[2];
    const auto part = [&](const std::vector<std::int64_t>& order) {
      const Value y = onnx_.reshape(name("heads"), onnx_.matmul(name("matmul"), x, width), {1, rows, heads, width / heads});
      return onnx_.transpose(name("order"), y, order);
    };
    const Value query = part({0, 2, 1, 3});
    const Value key = part({0, 2, 3, 1});
    const Value value = part({0, 2, 1, 3});
    const Value weights = onnx_.softmax(name("softmax"), onnx_.matmul(name("scores"), query, key), 3);
    const Value y = onnx_.transpose(name("order"), onnx_.matmul(name("mixed"), weights, value), {0, 2, 1, 3});
    return onnx_.matmul(name("matmul"), onnx_.reshape(name("join"), y, {1, rows, width}), width);
  }

  OnnxBuilder& onnx_;
  Dice dice_;
  int count_ = 0;
};

}  // namespace

Value build_network(OnnxBuilder& onnx, NetworkStyle style, std::uint32_t index) {
  return NetworkWriter(onnx, style, index).write(style);
}

}  // namespace tideline
