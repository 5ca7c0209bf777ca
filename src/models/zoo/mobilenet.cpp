// MobileNet v1 (Howard et al., 2017) and v2 (Sandler et al., 2018), width 1.0, 224x224.
#include <fmt/format.h>

#include "core/base/text.h"
#include "models/zoo/networks.h"
#include "models/zoo/trained.h"

namespace tideline::zoo {

namespace {

ConvOptions depthwise(const Value& x, std::int64_t stride) {
  return {.channels = x.channels(), .kernel = {3, 3}, .stride = {stride, stride}, .pad = {1, 1}, .groups = x.channels()};
}

Value classify(OnnxBuilder& b, Value x, std::int64_t classes) {
  x = b.flatten("flatten", b.global_average_pool("pool", x));
  return b.softmax("prob", b.fully_connected("fc", x, classes, kLinearGain));
}

// Expand by `factor`, filter each channel, project without a non-linearity; the shortcut only where shapes allow it.
Value inverted_residual(OnnxBuilder& b, const std::string& id, const Value& in, std::int64_t channels, std::int64_t factor,
                        std::int64_t stride) {
  const bool has_shortcut = stride == 1 && in.channels() == channels;
  Value x = in;
  if (factor != 1) x = b.relu6(id + ".expand.relu6", b.conv_bn(id + ".expand", x, {.channels = in.channels() * factor}));
  x = b.relu6(id + ".depthwise.relu6", b.conv_bn(id + ".depthwise", x, depthwise(x, stride)));
  x = b.conv_bn(id + ".project", x, {.channels = channels, .gain = kLinearGain}, has_shortcut ? 0.5 : 1.0);
  return has_shortcut ? b.add(id + ".add", x, in) : x;
}

}  // namespace

void build_mobilenet_v1(OnnxBuilder& b) {
  struct Layer {
    std::int64_t channels, stride;
  };
  constexpr std::array<Layer, 13> kLayers{{{64, 1},
                                           {128, 2},
                                           {128, 1},
                                           {256, 2},
                                           {256, 1},
                                           {512, 2},
                                           {512, 1},
                                           {512, 1},
                                           {512, 1},
                                           {512, 1},
                                           {512, 1},
                                           {1024, 2},
                                           {1024, 1}}};
  Value x = b.input("input", {1, 3, 224, 224});
  x = b.relu("stem.relu", b.conv_bn("stem", x, {.channels = 32, .kernel = {3, 3}, .stride = {2, 2}, .pad = {1, 1}}));
  for (std::size_t i = 0; i < kLayers.size(); ++i) {
    const std::string id = fmt::format("block{}", i + 1);
    x = b.relu(id + ".depthwise.relu", b.conv_bn(id + ".depthwise", x, depthwise(x, kLayers[i].stride)));
    x = b.relu(id + ".pointwise.relu", b.conv_bn(id + ".pointwise", x, {.channels = kLayers[i].channels}));
  }
  b.output(classify(b, x, 1000));
}

void build_mobilenet_v2(OnnxBuilder& b, const StoredTensors& weights) {
  struct Stage {
    std::int64_t factor, channels;
    int repeats;
    std::int64_t stride;
  };
  constexpr std::array<Stage, 7> kStages{
      {{1, 16, 1, 1}, {6, 24, 2, 2}, {6, 32, 3, 2}, {6, 64, 4, 2}, {6, 96, 3, 1}, {6, 160, 3, 2}, {6, 320, 1, 1}}};
  Value x = b.input("input", {1, 3, 224, 224});
  x = b.relu6("stem.relu6", b.conv_bn("stem", x, {.channels = 32, .kernel = {3, 3}, .stride = {2, 2}, .pad = {1, 1}}));
  int block = 0;
  for (const Stage& stage : kStages)
    for (int i = 0; i < stage.repeats; ++i)
      x = inverted_residual(b, fmt::format("block{}", ++block), x, stage.channels, stage.factor, i == 0 ? stage.stride : 1);
  x = b.relu6("head.relu6", b.conv_bn("head", x, {.channels = 1280}));
  b.output(classify(b, x, outputs_of(weights, "classifier.1.weight", outputs_of(weights, "classifier.weight"))));
}

// torchvision numbers the layers: "block2.depthwise.bn" is "features.2.conv.1.1".
std::string published_mobilenet_v2_layer(std::string_view layer) {
  if (layer == "fc") return "classifier.1";
  const std::vector<std::string> parts = split(layer, '.');
  const int in_pair = parts.back() == "bn" ? 1 : 0;
  if (parts.size() == 2) return fmt::format("features.{}.{}", parts[0] == "stem" ? 0 : 18, in_pair);
  const std::string block = parts[0].substr(std::string_view("block").size());
  const int depthwise_at = block == "1" ? 0 : 1;  // the first block does not expand
  if (parts[1] == "project") return fmt::format("features.{}.conv.{}", block, depthwise_at + 1 + in_pair);
  return fmt::format("features.{}.conv.{}.{}", block, parts[1] == "expand" ? 0 : depthwise_at, in_pair);
}

// timm numbers the blocks within their stages: "block3.depthwise.bn" is "blocks.1.1.bn2".
std::string timm_mobilenet_v2_layer(std::string_view layer) {
  if (layer == "fc") return "classifier";
  const std::vector<std::string> parts = split(layer, '.');
  const bool is_norm = parts.back() == "bn";
  if (parts.size() == 2) return is_norm ? (parts[0] == "stem" ? "bn1" : "bn2") : "conv_" + parts[0];
  constexpr std::array kFirstBlocks{1, 2, 4, 7, 11, 14, 17};
  const int block = std::stoi(parts[0].substr(std::string_view("block").size()));
  std::size_t stage = kFirstBlocks.size() - 1;
  while (kFirstBlocks[stage] > block) --stage;
  const std::size_t place = parts[1] == "expand" ? 0 : parts[1] == "depthwise" ? 1 : 2;
  const std::array convolutions{"conv_pw", "conv_dw", block == 1 ? "conv_pw" : "conv_pwl"};
  const std::string name = is_norm ? fmt::format("bn{}", block == 1 ? place : place + 1) : convolutions[place];
  return fmt::format("blocks.{}.{}.{}", stage, block - kFirstBlocks[stage], name);
}

}  // namespace tideline::zoo
