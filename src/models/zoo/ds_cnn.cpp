// DS-CNN, small (Zhang et al., "Hello Edge: Keyword Spotting on Microcontrollers", 2017), as MLPerf Tiny runs it: twelve words in
// 49 frames of 10 cepstral coefficients, 64 channels, biases beside the batch norms.
#include <fmt/format.h>

#include "models/zoo/networks.h"

namespace tideline::zoo {

void build_ds_cnn(OnnxBuilder& b) {
  Value x = b.input("input", {1, 1, 49, 10});
  // Padded by 4 and 5 rows there, by 5 and 5 here: the same 25 x 5.
  x = b.conv("conv", x, {.channels = 64, .kernel = {10, 4}, .stride = {2, 2}, .pad = {5, 1}});
  x = b.relu("relu", b.batch_norm("bn", x));
  for (int block = 1; block <= 4; ++block) {
    const std::string id = fmt::format("block{}", block);
    x = b.conv(id + ".depthwise", x, {.channels = 64, .kernel = {3, 3}, .pad = {1, 1}, .groups = 64});
    x = b.relu(id + ".depthwise.relu", b.batch_norm(id + ".depthwise.bn", x));
    x = b.conv(id + ".pointwise", x, {.channels = 64});
    x = b.relu(id + ".pointwise.relu", b.batch_norm(id + ".pointwise.bn", x));
  }
  x = b.flatten("flatten", b.global_average_pool("pool", x));
  b.output(b.softmax("prob", b.fully_connected("fc", x, 12, kLinearGain)));
}

}  // namespace tideline::zoo
