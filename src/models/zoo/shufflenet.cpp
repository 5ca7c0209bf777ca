// ShuffleNet v1 (Zhang et al., 2017), g = 3, width 1x, and v2 (Ma et al., 2018). The shuffle is what the paper says it is:
// reshape the channels to (g, n/g), transpose, and reshape back.
#include <fmt/format.h>

#include "models/zoo/networks.h"
#include "models/zoo/trained.h"

namespace tideline::zoo {

namespace {

constexpr std::int64_t kGroups = 3;

Value shuffle(OnnxBuilder& b, const std::string& id, const Value& x, std::int64_t groups) {
  const std::vector<std::int64_t> shape = x.shape;
  Value y = b.reshape(id + ".group", x, {1, groups, shape[1] / groups, shape[2], shape[3]});
  y = b.transpose(id + ".swap", y, {0, 2, 1, 3, 4});
  return b.reshape(id + ".merge", y, shape);
}

Value unit(OnnxBuilder& b, const std::string& id, const Value& in, std::int64_t channels, std::int64_t stride, bool group_first) {
  // A strided unit joins its pooled shortcut instead of adding it, so its branch makes only what is missing.
  const std::int64_t made = stride == 2 ? channels - in.channels() : channels;
  const std::int64_t middle = channels / 4;
  Value x = b.relu(id + ".reduce.relu", b.conv_bn(id + ".reduce", in, {.channels = middle, .groups = group_first ? kGroups : 1}));
  x = shuffle(b, id + ".shuffle", x, kGroups);
  x = b.conv_bn(
      id + ".depthwise", x,
      {.channels = middle, .kernel = {3, 3}, .stride = {stride, stride}, .pad = {1, 1}, .groups = middle, .gain = kLinearGain});
  if (stride == 2) {
    x = b.conv_bn(id + ".restore", x, {.channels = made, .groups = kGroups, .gain = kLinearGain});
    const Value shortcut = b.average_pool(id + ".shortcut", in, {.kernel = 3, .stride = 2, .pad = 1});
    return b.relu(id + ".relu", b.concat(id + ".concat", {shortcut, x}));
  }
  x = b.conv_bn(id + ".restore", x, {.channels = made, .groups = kGroups, .gain = kLinearGain}, 0.5);
  return b.relu(id + ".relu", b.add(id + ".add", x, in));
}

// A convolution and its normalisation, as the layers `first` and `first` + 1 of a sequence in torchvision.
Value numbered_conv(OnnxBuilder& b, const std::string& id, int first, const Value& x, ConvOptions options) {
  options.bias = false;
  return b.batch_norm(fmt::format("{}.{}", id, first + 1), b.conv(fmt::format("{}.{}", id, first), x, options));
}

Value separable_conv(OnnxBuilder& b, const std::string& id, int first, Value x, std::int64_t channels, std::int64_t stride) {
  x = numbered_conv(b, id, first, x,
                    {.channels = x.channels(),
                     .kernel = {3, 3},
                     .stride = {stride, stride},
                     .pad = {1, 1},
                     .groups = x.channels(),
                     .gain = kLinearGain});
  return b.relu(id + ".relu", numbered_conv(b, id, first + 2, x, {.channels = channels}));
}

// Without a stride, half of the channels pass unchanged.
Value split_unit(OnnxBuilder& b, const std::string& id, const Value& in, std::int64_t half, std::int64_t stride) {
  const Value left =
      stride == 1 ? b.slice_channels(id + ".left", in, 0, half) : separable_conv(b, id + ".branch1", 0, in, half, stride);
  Value right = stride == 1 ? b.slice_channels(id + ".right", in, half, 2 * half) : in;
  right = b.relu(id + ".branch2.2", numbered_conv(b, id + ".branch2", 0, right, {.channels = half}));
  right = separable_conv(b, id + ".branch2", 3, right, half, stride);
  return shuffle(b, id + ".shuffle", b.concat(id + ".concat", {left, right}), 2);
}

}  // namespace

void build_shufflenet(OnnxBuilder& b) {
  struct Stage {
    std::int64_t channels;
    int units;
  };
  constexpr std::array<Stage, 3> kStages{{{240, 4}, {480, 8}, {960, 4}}};
  Value x = b.input("input", {1, 3, 224, 224});
  x = b.relu("stem.relu", b.conv_bn("stem", x, {.channels = 24, .kernel = {3, 3}, .stride = {2, 2}, .pad = {1, 1}}));
  x = b.max_pool("stem.pool", x, {.kernel = 3, .stride = 2, .pad = 1});
  for (std::size_t stage = 0; stage < kStages.size(); ++stage)
    for (int i = 0; i < kStages[stage].units; ++i)
      // The very first unit has too few input channels to group.
      x = unit(b, fmt::format("stage{}.{}", stage + 2, i), x, kStages[stage].channels, i == 0 ? 2 : 1, stage + i > 0);
  x = b.flatten("flatten", b.global_average_pool("pool", x));
  b.output(b.softmax("prob", b.fully_connected("fc", x, 1000, kLinearGain)));
}

void build_shufflenet_v2(OnnxBuilder& b, const StoredTensors& weights) {
  // Half of the first stage's channels, at the widths 0.5, 1, 1.5 and 2.
  std::int64_t half = outputs_of(weights, "stage2.0.branch2.0.weight");
  if (half != 24 && half != 88 && half != 122) half = 58;
  const std::int64_t features = half == 122 ? 2048 : 1024;
  Value x = b.input("input", {1, 3, 224, 224});
  x = b.relu("conv1.relu", numbered_conv(b, "conv1", 0, x, {.channels = 24, .kernel = {3, 3}, .stride = {2, 2}, .pad = {1, 1}}));
  x = b.max_pool("maxpool", x, {.kernel = 3, .stride = 2, .pad = 1});
  for (int stage = 2; stage <= 4; ++stage, half *= 2)
    for (int i = 0; i < (stage == 3 ? 8 : 4); ++i)
      x = split_unit(b, fmt::format("stage{}.{}", stage, i), x, half, i == 0 ? 2 : 1);
  x = b.relu("conv5.relu", numbered_conv(b, "conv5", 0, x, {.channels = features}));
  x = b.flatten("flatten", b.global_average_pool("pool", x));
  b.output(b.softmax("prob", b.fully_connected("fc", x, outputs_of(weights, "fc.weight"), kLinearGain)));
}

}  // namespace tideline::zoo
