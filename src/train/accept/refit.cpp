#include "train/accept/refit.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <map>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "train/anomaly/input_name.h"

namespace tideline::accepted {

Result<series::KeptReadings> read_kept_file(const std::string& path) {
  // The floats of the largest file that training reads.
  constexpr Bytes kFileBytesMax = Bytes{2} << 30;
  TIDELINE_TRY(const std::string bytes, read_file(path, kFileBytesMax));
  return series::parse_kept_readings(bytes, printable(path, 400));
}

Result<Refit> Refit::open(const std::string& file, const std::string& config) {
  const std::string path = std::filesystem::path(file).replace_extension(series::kKeptReadingsExtension).string();
  if (std::error_code ignored; config.empty() || !std::filesystem::exists(path, ignored))
    return Error{ErrorCode::kUnsupported,
                 "its model does not have the readings of its training: make it with this version's `tideline train --anomaly`, "
                 "and give it to `tideline watch MODEL --site DIR`"};
  Refit refit;
  TIDELINE_TRY(refit.training, read_kept_file(path));
  TIDELINE_TRY(const std::string text, read_file(config, limits::kYamlFileBytesMax));
  TIDELINE_TRY(const YamlNode root, parse_yaml(text, config));
  TIDELINE_TRY(YamlMap map, root.map());
  TIDELINE_TRY(refit.input, read_signal_section(map.required("input")));
  if (const auto values = map.optional("values").list(); values && !values->empty())
    if (auto score = values->front().map())
      if (const auto above = score->optional("above").number(); above && *above > 0)
        refit.threshold = std::min(refit.threshold, *above);
  const std::size_t fields = refit.training.fields.size();
  const auto has_window = [&](const series::KeptBatch& batch) { return batch.values.size() >= fields * refit.input.length; };
  if (!refit.training.is_whole || fields != refit.input.field_names.size() || refit.input.length < 4 ||
      std::ranges::none_of(refit.training.batches, has_window))
    return Error{ErrorCode::kInvalidArgument,
                 printable(path, 400) + " is damaged, or does not fit model.yaml: train the model again"};
  return refit;
}

Result<Refit::Fitted> Refit::fit_with(const Periods& periods) const {
  const train::FieldColumns empty{.columns = std::vector<train::Column>(training.fields.size()),
                                  .interval_ms = training.interval_ms};
  train::FieldColumns recording = empty;
  std::map<std::string, std::size_t> sensors;
  for (const series::KeptBatch& batch : training.batches)
    recording.append(batch.values, sensors.try_emplace(batch.sensor, sensors.size()).first->second, false);
  std::vector accepted(periods.size(), empty);
  for (std::size_t i = 0; i < periods.size(); ++i)
    for (const series::KeptBatch& batch : periods[i]) {
      if (std::ranges::any_of(batch.values, [](float value) { return std::abs(value) > train::kMagnitudeMax; }))
        return Error{ErrorCode::kInvalidArgument, "a reading is too large to be normal"};
      accepted[i].append(batch.values, 0, !accepted[i].stretches.empty());
    }
  train::AnomalyModel model = train::fit_anomaly_model(recording, input.length);
  std::vector<train::AcceptedChange> changes = train::accept_levels(model, recording, accepted, threshold);
  return Fitted{train::with_input_name(train::anomaly_onnx(model, input.mean, input.std), input.tensor), std::move(changes)};
}

}  // namespace tideline::accepted
