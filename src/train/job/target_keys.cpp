#include "train/job/target_keys.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/series/reading_keys.h"

namespace tideline::train {
namespace {

Result<std::vector<float>> read_per_target(const YamlNode& yaml, std::size_t fields) {
  std::vector<float> numbers;
  const auto list = yaml.list();
  for (const YamlNode& item : list ? *list : std::vector{yaml}) {
    TIDELINE_TRY(const double number, item.number());
    if (std::abs(number) > 1e30) return item.error("expected a number that fits float32");
    numbers.push_back(static_cast<float>(number));
  }
  if (numbers.size() != fields) return yaml.error(fmt::format("expected {} numbers, one for each field", fields));
  return numbers;
}

Status read_target_values(const YamlNode& yaml, Target& target) {
  auto map = yaml.map();
  if (!map) return yaml.error("expected `input`, or {fields: [COLUMN, ..], horizon: READINGS}");
  const YamlNode fields = map->required("fields"), horizon = map->optional("horizon");
  const YamlNode mean = map->optional("mean"), std = map->optional("std");
  TIDELINE_CHECK_OK(map->finish());
  TIDELINE_TRY(target.fields, series::read_field_names(fields));
  TIDELINE_TRY(const std::int64_t readings, horizon.integer_or(0));
  if (readings < 0 || readings > static_cast<std::int64_t>(kHorizonMax))
    return horizon.error(fmt::format("expected 0 to {} readings, found {}", kHorizonMax, readings));
  target.horizon = static_cast<std::size_t>(readings);
  if (mean.present() != std.present()) return yaml.error("give both mean and std, or neither to have them measured");
  if (!mean.present()) return {};
  TIDELINE_TRY(target.mean, read_per_target(mean, target.fields.size()));
  TIDELINE_TRY(target.std, read_per_target(std, target.fields.size()));
  if (std::ranges::any_of(target.std, [](float each) { return !(each > 0); })) return std.error("expected numbers above zero");
  return {};
}

Status read_target(YamlMap& data, bool has_recordings, Job& job) {
  const YamlNode yaml = data.optional("target");
  if (job.loss == LossKind::kCrossEntropy)
    return yaml.present() ? Status(yaml.error("a target needs loss: mse, mae or huber; cross-entropy trains on classes"))
                          : Status();
  if (const auto word = yaml.text(); word && *word == "input") {
    job.target.kind = TargetKind::kInput;
    return {};
  }
  job.target.kind = TargetKind::kValues;
  if (!has_recordings)
    return yaml.present() ? Status(yaml.error("only csv: has columns: write `input`, or remove the key to train on y.npy"))
                          : Status();
  if (!yaml.present())
    return data.required("train").error(
        "a regression on recordings needs a target: add `target: {fields: [COLUMN], horizon: READINGS}`, or `target: input`");
  return read_target_values(yaml, job.target);
}

Status read_recordings_input(YamlMap& data, const YamlNode& input, Job& job) {
  RecordingOptions& options = job.recordings.emplace();
  const YamlNode label = data.optional("label");
  if (!input.present() || !is_signal_section(input))
    return (input.present() ? input : data.required("train"))
        .error("recordings need input: {window: {length: READINGS, hop: READINGS}}");
  TIDELINE_TRY(options.input, read_signal_section(input));
  if (options.input.is_sound()) return input.error("csv: has sensor series; to train on sound, save its features as npy:");
  TIDELINE_TRY(YamlMap keys, input.map());
  job.measures_input = !keys.optional("mean").present() && !keys.optional("std").present();
  if (label.present() && job.target.is_regression()) return label.error("a regression has no classes: remove the key");
  TIDELINE_TRY(options.label, label.text_or(""));
  return read_recording_keys(data, options);
}

}  // namespace

Status read_target_keys(YamlMap& data, const YamlNode& input, bool has_recordings, Job& job) {
  TIDELINE_CHECK_OK(read_target(data, has_recordings, job));
  if (has_recordings) return read_recordings_input(data, input, job);
  for (const char* key : {"label", "time", "sensor", "gap", "invalid", "decimal", "dates"})
    if (const YamlNode at = data.optional(key); at.present()) return at.error("only recordings (csv:) have this key: remove it");
  if (input.present() && is_signal_section(input))
    return input.error("windows are cut from recordings: give the data as csv:FOLDER");
  return {};
}

Status check_regression(const YamlNode& root, const Job& job) {
  if (!job.target.is_regression()) return {};
  TIDELINE_TRY(YamlMap map, root.map());
  const auto refuse = [&](const char* key, std::string_view what, std::string_view remedy) {
    return map.required(key).error(fmt::format("{} needs classes, which a regression does not have: {}", what, remedy));
  };
  if (!job.exits.empty()) return refuse("exits", "an early exit", "remove the exits");
  if (job.strategy.name == "codistillation") return refuse("strategy", "codistillation", "use another strategy");
  const DivideRule rule = job.divide.rule;
  if (rule == DivideRule::kShards || rule == DivideRule::kDirichlet || rule == DivideRule::kByClass)
    return refuse("data", "dividing by shards, dirichlet or by-class", "use iid, by-file, by-folder or by-sensor");
  if (job.target.kind == TargetKind::kInput && find_strategy_form(job.strategy.name)->has_stages && !job.strategy.keeps_labels)
    return map.required("strategy")
        .error("with `target: input` the last stage would be sent the raw samples: write `labels: stay`");
  return {};
}

void write_target_keys(const Job& job, nlohmann::json& data) {
  const Target& target = job.target;
  if (target.kind == TargetKind::kInput) data["target"] = "input";
  if (!target.fields.empty()) data["target"] = {{"fields", target.fields}, {"horizon", target.horizon}};
  if (!target.mean.empty()) data["target"].update({{"mean", target.mean}, {"std", target.std}});
  if (!job.recordings) return;
  nlohmann::json input = nlohmann::json::parse(write_signal_section(job.recordings->input));
  if (job.measures_input) {
    input.erase("mean");
    input.erase("std");
  }
  data["input"] = std::move(input);
  if (!job.recordings->label.empty()) data["label"] = job.recordings->label;
  data.update(nlohmann::json::parse(write_recording_keys(*job.recordings)));
}

}  // namespace tideline::train
