// SqueezeNet v1.0 (Iandola et al., 2016). The paper's 224x224 input and 111x111 after conv1 need a padding of 2.
// conv10 is not padded, as in the paper's table (833 M multiply-accumulates); the released prototxt pads it by 1 (861 M).
#include <fmt/format.h>

#include "models/zoo/networks.h"
#include "models/zoo/trained.h"

namespace tideline::zoo {

namespace {

Value fire(OnnxBuilder& b, const std::string& id, const Value& in, std::int64_t squeeze, std::int64_t expand) {
  const Value x = b.relu(id + ".squeeze.relu", b.conv(id + ".squeeze", in, {.channels = squeeze}));
  const Value one = b.relu(id + ".expand1.relu", b.conv(id + ".expand1", x, {.channels = expand}));
  const Value three =
      b.relu(id + ".expand3.relu", b.conv(id + ".expand3", x, {.channels = expand, .kernel = {3, 3}, .pad = {1, 1}}));
  return b.concat(id + ".concat", {one, three});
}

}  // namespace

void build_squeezenet(OnnxBuilder& b) {
  const PoolOptions pool{.kernel = 3, .stride = 2};
  Value x = b.input("input", {1, 3, 224, 224});
  x = b.relu("relu1", b.conv("conv1", x, {.channels = 96, .kernel = {7, 7}, .stride = {2, 2}, .pad = {2, 2}}));
  x = b.max_pool("pool1", x, pool);
  x = fire(b, "fire2", x, 16, 64);
  x = fire(b, "fire3", x, 16, 64);
  x = fire(b, "fire4", x, 32, 128);
  x = b.max_pool("pool4", x, pool);
  x = fire(b, "fire5", x, 32, 128);
  x = fire(b, "fire6", x, 48, 192);
  x = fire(b, "fire7", x, 48, 192);
  x = fire(b, "fire8", x, 64, 256);
  x = b.max_pool("pool8", x, pool);
  x = fire(b, "fire9", x, 64, 256);
  x = b.relu("relu10", b.conv("conv10", x, {.channels = 1000}));
  x = b.flatten("flatten", b.global_average_pool("pool10", x));
  b.output(b.softmax("prob", x));
}

// Version 1.0 or 1.1, which has a smaller first layer and pools earlier. Both pad nothing there, and round their pools up.
void build_torchvision_squeezenet(OnnxBuilder& b, const StoredTensors& weights) {
  const bool is_later = outputs_of(weights, "features.0.weight") == 64;
  Value x = b.input("input", {1, 3, 224, 224});
  x = b.relu("relu1", b.conv("features.0", x,
                             {.channels = is_later ? 64 : 96, .kernel = is_later ? Pair{3, 3} : Pair{7, 7}, .stride = {2, 2}}));
  std::int64_t fires = 0;
  for (int i = 2; i <= 12; ++i) {
    const std::string id = fmt::format("features.{}", i);
    if (i == 2 || i == (is_later ? 5 : 6) || i == (is_later ? 8 : 11)) {
      x = b.max_pool(id, x, {.kernel = 3, .stride = 2, .round_up = true});
    } else {
      const std::int64_t squeeze = 16 * (1 + fires++ / 2);
      x = fire(b, id, x, squeeze, 4 * squeeze);
    }
  }
  x = b.relu("relu10", b.conv("classifier.1", x, {.channels = outputs_of(weights, "classifier.1.weight")}));
  b.output(b.softmax("prob", b.flatten("flatten", b.global_average_pool("pool10", x))));
}

std::string published_squeezenet_layer(std::string_view layer) {
  return layer.ends_with(".expand1") || layer.ends_with(".expand3") ? fmt::format("{}x{}", layer, layer.back())
                                                                    : std::string(layer);
}

}  // namespace tideline::zoo
