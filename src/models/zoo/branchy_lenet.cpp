// B-LeNet of BranchyNet (Teerapittayanon, McDanel, Kung, 2016) for 28x28 grey pictures (MNIST), with the side branch of the
// authors' published network: it reads what the first convolution made before its pool. No ReLU stands between the last two
// fully connected layers, as there.
#include "models/zoo/networks.h"

namespace tideline::zoo {

namespace {

// Chainer, in which it was published, rounds sizes of pools up.
Value pool_and_relu(OnnxBuilder& b, const std::string& place, const Value& x) {
  return b.relu(place + "relu", b.max_pool(place + "pool", x, {.kernel = 2, .stride = 2, .round_up = true}));
}

Value conv_of_5(OnnxBuilder& b, const std::string& name, const Value& x, std::int64_t channels) {
  return b.conv(name, x, {.channels = channels, .kernel = {5, 5}, .pad = {3, 3}});
}

}  // namespace

void build_branchy_lenet(OnnxBuilder& b) {
  Value x = conv_of_5(b, "conv1", b.input("input", {1, 1, 28, 28}), 5);
  Value branch = b.conv("exit1.conv", pool_and_relu(b, "exit1.", x), {.channels = 10, .kernel = {3, 3}, .pad = {1, 1}});
  branch = b.flatten("exit1.flatten", pool_and_relu(b, "exit1.conv.", branch));
  b.early_output(b.softmax("exit1", b.fully_connected("exit1.fc", branch, 10, kLinearGain)));
  x = conv_of_5(b, "conv2", pool_and_relu(b, "conv1.", x), 10);
  x = conv_of_5(b, "conv3", pool_and_relu(b, "conv2.", x), 20);
  x = b.fully_connected("fc1", b.flatten("flatten", pool_and_relu(b, "conv3.", x)), 84, kLinearGain);
  b.output(b.softmax("prob", b.fully_connected("fc2", x, 10, kLinearGain)));
}

}  // namespace tideline::zoo
