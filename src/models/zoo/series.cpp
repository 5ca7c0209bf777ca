#include "models/zoo/series.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "models/zoo/onnx_builder.h"

namespace tideline {
namespace {

constexpr std::array<SeriesEntry, 3> kSeriesEntries{
    {{"series-autoencoder", "reconstructs a window from a small code, for anomaly detection"},
     {"series-classifier", "one class for a window, for activity recognition"},
     {"series-forecaster", "predicts values from a window, for forecasts and other regression"}}};

constexpr std::int64_t kSeriesKernel = 5;
// The classifier halves its window twice.
constexpr std::int64_t kSeriesLengthMin = 4;
// These keep every weight count far below 2^63; the builder refuses files over 2 GB.
constexpr std::int64_t kSeriesLengthMax = 16'384;
constexpr std::int64_t kSeriesChannelsMax = 1024;
constexpr std::int64_t kSeriesOutputsMax = 16'384;

zoo::Value series_channels(zoo::OnnxBuilder& b, const zoo::Value& window) { return b.transpose("channels", window, {0, 2, 1}); }

// Two strided convolutions, flattened. No batch normalisation: its noise sets a floor under a regression's error.
zoo::Value series_encoder(zoo::OnnxBuilder& b, const zoo::Value& window, std::int64_t width) {
  zoo::Value x = b.relu("relu1", b.conv_same("conv1", series_channels(b, window), width, kSeriesKernel, 2));
  x = b.relu("relu2", b.conv_same("conv2", x, width, kSeriesKernel, 2));
  return b.flatten("flatten", x);
}

void build_series_classifier(zoo::OnnxBuilder& b, const zoo::Value& window, const SeriesSize& size) {
  zoo::Value x = series_channels(b, window);
  for (int layer = 1; layer <= 3; ++layer) {
    x = b.conv_same(fmt::format("conv{}", layer), x, layer == 1 ? size.width : 2 * size.width, kSeriesKernel, 1);
    x = b.relu(fmt::format("relu{}", layer), b.batch_norm(fmt::format("bn{}", layer), x));
    x = layer < 3 ? b.max_pool(fmt::format("pool{}", layer), x, {}) : b.global_average_pool("pool3", x);
  }
  b.output(b.softmax("prob", b.fully_connected("fc", b.flatten("flatten", x), size.outputs.value_or(6), zoo::kLinearGain)));
}

// The linear path is an autoregressive model, which follows levels that the training data never reached.
void build_series_forecaster(zoo::OnnxBuilder& b, const zoo::Value& window, const SeriesSize& size) {
  constexpr double kSmallGain = 0.1;
  const std::int64_t outputs = size.outputs.value_or(1);
  const zoo::Value learned = b.fully_connected("fc", series_encoder(b, window, size.width), outputs, kSmallGain);
  const zoo::Value linear = b.fully_connected("linear", b.flatten("readings", window), outputs, kSmallGain);
  b.output(b.add("prediction", learned, linear));
}

void build_series_autoencoder(zoo::OnnxBuilder& b, const zoo::Value& window, const SeriesSize& size) {
  zoo::Value x = b.fully_connected("code", series_encoder(b, window, size.width), size.outputs.value_or(8), zoo::kLinearGain);
  x = b.relu("relu3", b.fully_connected("expand", x, 4 * size.width));
  b.output(b.reshape("reconstruction", b.fully_connected("fc", x, size.length * size.fields, zoo::kLinearGain), window.shape));
}

Status check_series_size(std::string_view what, std::int64_t value, std::int64_t least, std::int64_t most) {
  if (value >= least && value <= most) return {};
  return Error{ErrorCode::kInvalidArgument, fmt::format("{} must be {} to {}, found {}", what, least, most, value)};
}

}  // namespace

std::span<const SeriesEntry> series_entries() { return kSeriesEntries; }

bool is_series_network(std::string_view name) {
  return std::ranges::any_of(kSeriesEntries, [&](const SeriesEntry& entry) { return entry.name == name; });
}

Result<TrainedModel> series_model(std::string_view name, const SeriesSize& size, std::uint64_t seed) {
  const bool classifies = name == "series-classifier";
  TIDELINE_CHECK_OK(check_series_size("fields", size.fields, 1, kSeriesChannelsMax));
  TIDELINE_CHECK_OK(check_series_size("length", size.length, kSeriesLengthMin, kSeriesLengthMax));
  TIDELINE_CHECK_OK(check_series_size("width", size.width, 1, kSeriesChannelsMax));
  if (size.outputs) TIDELINE_CHECK_OK(check_series_size("outputs", *size.outputs, classifies ? 2 : 1, kSeriesOutputsMax));
  zoo::OnnxBuilder builder(name);
  const zoo::Value window = builder.input("input", {1, size.length, size.fields});
  if (classifies)
    build_series_classifier(builder, window, size);
  else if (name == "series-forecaster")
    build_series_forecaster(builder, window, size);
  else
    build_series_autoencoder(builder, window, size);
  TIDELINE_TRY(std::string onnx, builder.finish(seed));
  return TrainedModel{std::move(onnx), builder.counts()};
}

}  // namespace tideline
