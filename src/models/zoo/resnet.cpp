// ResNet-18 and ResNet-50 (He et al., 2015), the latter in the usual "v1.5" form, whose bottlenecks stride in the 3x3
// convolution: 4.09 G multiply-accumulates, where striding in the first 1x1 would be 3.8 G.
#include <fmt/format.h>

#include "models/zoo/trained.h"

namespace tideline::zoo {

namespace {

// Scale of the branch that is added to the shortcut; sixteen such sums then grow by less than ten times.
constexpr double kBranchGain = 0.4;

Value add_shortcut(OnnxBuilder& b, const std::string& id, const Value& branch, Value in, std::int64_t stride) {
  if (in.shape != branch.shape) {
    in = b.conv(id + ".downsample", in,
                {.channels = branch.channels(), .stride = {stride, stride}, .bias = false, .gain = kLinearGain});
    in = b.batch_norm(id + ".downsample_bn", in);
  }
  return b.add(id + ".add", branch, in);
}

Value basic_block(OnnxBuilder& b, const std::string& id, const Value& in, std::int64_t width, std::int64_t stride) {
  Value x =
      b.conv(id + ".conv1", in, {.channels = width, .kernel = {3, 3}, .stride = {stride, stride}, .pad = {1, 1}, .bias = false});
  x = b.relu(id + ".relu1", b.batch_norm(id + ".bn1", x));
  x = b.conv(id + ".conv2", x, {.channels = width, .kernel = {3, 3}, .pad = {1, 1}, .bias = false});
  x = b.batch_norm(id + ".bn2", x, kBranchGain);
  return b.relu(id + ".relu2", add_shortcut(b, id, x, in, stride));
}

Value bottleneck(OnnxBuilder& b, const std::string& id, const Value& in, std::int64_t width, std::int64_t stride) {
  const std::int64_t channels = 4 * width;
  Value x = b.conv(id + ".conv1", in, {.channels = width, .bias = false});
  x = b.relu(id + ".relu1", b.batch_norm(id + ".bn1", x));
  x = b.conv(id + ".conv2", x, {.channels = width, .kernel = {3, 3}, .stride = {stride, stride}, .pad = {1, 1}, .bias = false});
  x = b.relu(id + ".relu2", b.batch_norm(id + ".bn2", x));
  x = b.conv(id + ".conv3", x, {.channels = channels, .bias = false});
  x = b.batch_norm(id + ".bn3", x, kBranchGain);
  return b.relu(id + ".relu3", add_shortcut(b, id, x, in, stride));
}

void build_resnet(OnnxBuilder& b, decltype(bottleneck)& block, const std::array<int, 4>& blocks, std::int64_t classes) {
  Value x = b.input("input", {1, 3, 224, 224});
  x = b.conv("conv1", x, {.channels = 64, .kernel = {7, 7}, .stride = {2, 2}, .pad = {3, 3}, .bias = false});
  x = b.relu("relu1", b.batch_norm("bn1", x));
  x = b.max_pool("pool1", x, {.kernel = 3, .stride = 2, .pad = 1});
  std::int64_t width = 64;
  for (std::size_t stage = 0; stage < blocks.size(); ++stage, width *= 2)
    for (int i = 0; i < blocks[stage]; ++i)
      x = block(b, fmt::format("layer{}.{}", stage + 1, i), x, width, stage > 0 && i == 0 ? 2 : 1);
  x = b.flatten("flatten", b.global_average_pool("pool5", x));
  b.output(b.softmax("prob", b.fully_connected("fc", x, classes, kLinearGain)));
}

}  // namespace

void build_resnet18(OnnxBuilder& b, const StoredTensors& weights) {
  build_resnet(b, basic_block, {2, 2, 2, 2}, outputs_of(weights, "fc.weight"));
}

void build_resnet50(OnnxBuilder& b, const StoredTensors& weights) {
  build_resnet(b, bottleneck, {3, 4, 6, 3}, outputs_of(weights, "fc.weight"));
}

// torchvision's and timm's names, which ours follow but for the shortcut: its convolution and normalisation are a sequence there.
std::string published_resnet_layer(std::string_view layer) {
  constexpr std::string_view kConvolution = ".downsample", kNormalisation = ".downsample_bn";
  if (layer.ends_with(kConvolution)) return std::string(layer) + ".0";
  if (layer.ends_with(kNormalisation))
    return std::string(layer.substr(0, layer.size() - kNormalisation.size())) + std::string(kConvolution) + ".1";
  return std::string(layer);
}

}  // namespace tideline::zoo
