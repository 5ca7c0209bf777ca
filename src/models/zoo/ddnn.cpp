// DDNN (Teerapittayanon, McDanel, Kung, 2017) for six cameras that see the same thing, each in 16x16 grey points. A camera makes
// scores of ten classes and a binary feature map of 4 filters. The scores of all cameras are aggregated for the exit `local`, the
// maps for the exits `edge` and `cloud`. docs/guides/parallel.md has what the names of tensors mean.
#include <functional>
#include <numeric>
#include <string>
#include <vector>

#include "models/zoo/networks.h"

namespace tideline::zoo {
namespace {

enum class Aggregation { kMax, kMean, kConcat };

constexpr std::int64_t kCameras = 6, kPoints = 16, kMapFilters = 4, kScores = 10;
// What a missing device has where the largest counts: less than any score, and the least that a feature may be. That of a feature
// must be no outlier, because in training there are moments without any device, and what follows are normalised features.
constexpr float kLeastScore = -1e4F, kLeastFeature = -1;

// Of each sample a one for every device, [1, devices, 1, 1]. In training each is 0 with the probability `absent`.
Value presence(OnnxBuilder& b, const Value& views, float absent) {
  const Value ones = b.clip("present.ones", b.global_average_pool("present.mean", views), 1, 1);
  return b.clip("present", b.dropout("present.drawn", ones, absent), 0, 1);
}

// Rows of all devices, one below the other: [1, devices, 1, numbers].
Value stack(OnnxBuilder& b, const std::string& name, const std::vector<Value>& devices) {
  std::vector<Value> rows;
  for (const Value& device : devices) {
    const std::int64_t numbers = std::accumulate(device.shape.begin(), device.shape.end(), std::int64_t{1}, std::multiplies<>());
    rows.push_back(b.reshape(device.name + ".row", device, {1, 1, 1, numbers}));
  }
  return b.concat(name, rows);
}

// One row of the devices' that are there: [1, 1, 1, numbers], or of all numbers behind one another. `least`: of a number.
Value aggregate(OnnxBuilder& b, const std::string& name, const Value& rows, const Value& present, Aggregation by, float least) {
  Value there = b.binary("Mul", name + ".there", rows, present);
  if (by == Aggregation::kConcat) return there;
  if (by == Aggregation::kMean) {
    // Without any device the sum is 0, whatever it is divided by.
    const Value share = b.clip(name + ".share", b.reduce_mean(name + ".present", present, 1), 1.0F / kCameras, 1);
    return b.binary("Div", name, b.reduce_mean(name + ".mean", there, 1), share);
  }
  const Value lowered = b.binary("Add", name + ".lowered", b.binary("Mul", name + ".floor", present, -least), least);
  return b.reduce_max(name, b.binary("Add", name + ".masked", there, lowered), 1);
}

void build(OnnxBuilder& b, Aggregation local, Aggregation maps) {
  const Value views = b.input("input", {1, kCameras, kPoints, kPoints});
  const Value present = presence(b, views, 0.25F);
  std::vector<Value> scores, features;
  for (std::int64_t i = 0; i < kCameras; ++i) {
    const std::string device = "device" + std::to_string(i + 1);
    Value x = b.slice_channels(device + ".picture", views, i, i + 1);
    x = b.conv(device + ".conv", x, {.channels = kMapFilters, .kernel = {3, 3}, .pad = {1, 1}, .bias = false});
    x = b.batch_norm(device + ".bn", b.max_pool(device + ".pool", x, {}));
    features.push_back(b.unary("Sign", device + ".features", x));
    scores.push_back(
        b.fully_connected(device + ".scores", b.flatten(device + ".flatten", features.back()), kScores, kLinearGain));
    b.early_output(b.softmax(device, scores.back()));
  }
  Value x = b.flatten("local.flatten", aggregate(b, "local.scores", stack(b, "local.rows", scores), present, local, kLeastScore));
  if (local == Aggregation::kConcat) x = b.fully_connected("local.fc", x, kScores, kLinearGain);
  b.early_output(b.softmax("local", x));

  x = aggregate(b, "maps", stack(b, "maps.rows", features), present, maps, kLeastFeature);
  const std::int64_t half = kPoints / 2;
  x = b.reshape("maps.map", x, {1, maps == Aggregation::kConcat ? kCameras * kMapFilters : kMapFilters, half, half});
  x = b.relu("edge.relu", b.conv_bn("edge", x, {.channels = 32, .kernel = {3, 3}, .pad = {1, 1}}));
  x = b.max_pool("edge.pool", x, {});
  b.early_output(b.softmax("edge", b.fully_connected("edge.fc", b.flatten("edge.flatten", x), kScores, kLinearGain)));
  x = b.relu("cloud.relu", b.conv_bn("cloud", x, {.channels = 64, .kernel = {3, 3}, .pad = {1, 1}}));
  x = b.flatten("cloud.flatten", b.max_pool("cloud.pool", x, {}));
  x = b.relu("cloud.fc1.relu", b.fully_connected("cloud.fc1", x, 128));
  b.output(b.softmax("cloud", b.fully_connected("cloud.fc2", x, kScores, kLinearGain)));
}

}  // namespace

void build_ddnn(OnnxBuilder& b) { build(b, Aggregation::kMax, Aggregation::kConcat); }
void build_ddnn_mean(OnnxBuilder& b) { build(b, Aggregation::kMean, Aggregation::kMean); }
void build_ddnn_concat(OnnxBuilder& b) { build(b, Aggregation::kConcat, Aggregation::kMax); }

}  // namespace tideline::zoo
