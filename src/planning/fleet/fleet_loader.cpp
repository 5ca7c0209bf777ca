// Loads a fleet file: resolves its paths, reads the model.yaml files that it names, and checks its tasks against them.
#include "planning/fleet/fleet_loader.h"

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <map>
#include <set>

#include <fmt/format.h>

#include "core/base/error_list.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/endpoints/camera_address.h"
#include "core/platform/files.h"
#include "models/hub/reference.h"
#include "models/load/config_lookup.h"
#include "models/load/configured.h"
#include "models/load/inputs.h"
#include "models/model/model_config.h"
#include "models/model/outline.h"
#include "models/model/trackable.h"
#include "models/output/class_advice.h"
#include "planning/fleet/arrival_history.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/sink_fit.h"
#include "planning/fleet/task_check.h"
#include "planning/fleet/task_variants.h"
#include "planning/fleet/task_zones.h"

namespace tideline::fleet {
namespace {

// Whether the model gets images, sound or readings, which it cannot take without a model.yaml.
bool takes_raw_input(const Fleet& fleet, std::size_t number) {
  const std::string& sample = fleet.models[number].input;
  bool has_feed = false;
  for (const FleetTask& task : fleet.tasks) {
    if (task.model != number) continue;
    if (!task.devices.empty()) return false;
    has_feed = has_feed || task.frames.kind != FrameOrigin::Kind::kModel;
  }
  return !first_image(sample).empty() || (has_feed && (sample.empty() || !is_array_file(sample)));
}

Status check_task_classes(const Fleet& fleet, const FleetTask& task) {
  if (task.classes.empty()) return {};
  const FleetModel& model = fleet.models[task.model];
  if (!model.untrackable.empty())
    return Error{ErrorCode::kInvalidArgument, fmt::format("task '{}': `classes` needs boxes, but the model '{}' {}", task.name,
                                                          model.name, model.untrackable)};
  const auto labels = configured_classes(model);
  // check_task_inputs() knows them.
  if (!labels) return {};
  const std::vector<std::string_view> known(labels->begin(), labels->end());
  for (const std::string& name : task.classes)
    if (!is_digits(name) && std::ranges::count(known, name) == 0)
      return Error{ErrorCode::kInvalidArgument, fmt::format("task '{}': the `labels` of its model lack the class '{}'{}",
                                                            task.name, printable(name), instead_of_class(name, known))};
  return {};
}

bool takes_signal(const FleetModel& model) { return model.features.has(Feature::kSeries) || model.features.has(Feature::kSound); }

std::string config_beside(const Fleet& fleet, const FleetModel& model) {
  // The config of hf:OWNER/NAME is NAME.yaml beside the fleet file, unless that belongs to a local model.
  std::string file = model.file;
  if (const auto reference = hub::parse_reference(file); reference && hub::is_reference(file)) {
    const auto local = std::filesystem::path(fleet.folder) / (reference->name + ".onnx");
    if (std::error_code ignored; !std::filesystem::exists(local, ignored)) file = local.string();
  }
  // A lookup that would lose the noise of another file is refused when the model is loaded.
  return find_config(file).noise ? input_config_beside(file) : "";
}

// Also appends its variants. A file that cannot be read is reported when the model is loaded.
void read_model_traits(Fleet& fleet, std::size_t number) {
  FleetModel& model = fleet.models[number];
  if (model.config.empty() && takes_raw_input(fleet, number)) model.config = config_beside(fleet, model);
  if (model.config.empty()) {
    model.untrackable = why_untrackable({}, {});
    return;
  }
  const auto text = read_file(model.config, limits::kYamlFileBytesMax);
  if (!text) return;
  const auto config = parse_model_config(*text, model.config);
  if (!config) return;
  model.features = features_of(*config);
  if (config->signal) model.window_hz = config->signal->rate / config->signal->hop;
  model.untrackable = why_untrackable(config->input, config->output ? config->output->steps : std::vector<OutputStep>());
  model.accuracy = config->accuracy.value_or(1);
  const std::filesystem::path folder = std::filesystem::path(model.config).parent_path();
  if (model.is_private || !model.exit.empty()) return;
  for (const VariantSection& variant : config->variants)
    add_variant(fleet, number, variant.name, (folder / variant.model).string(), variant.accuracy);
}

std::string beside_fleet(const std::string& path, const std::string& file) {
  return file.empty() ? file : (std::filesystem::path(path).parent_path() / file).string();
}

std::string staged_path(const StagedPath& staged, const std::string& path) { return staged ? staged(path) : path; }

void stage_secrets(const StagedPath& staged, answers::AnswerSink& sink) {
  for (std::string* file : {&sink.password_file, &sink.token_file, &sink.ca_file, &sink.certificate_file, &sink.key_file})
    *file = staged_path(staged, *file);
}

Result<Fleet> resolve_fleet(Fleet fleet, const std::string& path, const StagedPath& staged = nullptr,
                            const ModelChoice& choose = nullptr) {
  const auto beside = [&](const std::string& file) { return staged_path(staged, beside_fleet(path, file)); };
  fleet.folder = std::filesystem::path(path).parent_path().string();
  fleet.cluster_file = fleet.is_local ? path : beside_fleet(path, fleet.cluster_file);
  if (!fleet.history.empty() && fleet.history != kOwnArrivals) {
    auto past = load_history(beside(fleet.history), fleet.cluster);
    if (!past) return with_context(past.error(), path + ": history");
    fleet.past_tasks = std::make_shared<const schedule::Instance>(std::move(*past));
  }
  for (FleetModel& model : fleet.models) {
    if (!hub::is_reference(model.file)) model.file = beside(model.file);
    for (std::string* file : {&model.config, &model.input, &model.profile}) *file = beside(*file);
    for (auto& [node, file] : model.profiles) file = beside(file);
    if (choose) choose(model);
  }
  for (std::size_t m = 0, of_file = fleet.models.size(); m < of_file; ++m) read_model_traits(fleet, m);
  if (const Status fits = check_task_zones(fleet, fleet.tasks); !fits) return with_context(fits.error(), path);
  // Each list once, so that tasks keep sharing it. The original is kept too: its address is the key.
  using Sinks = SharedList<answers::AnswerSink>;
  std::map<const void*, std::pair<Sinks, Sinks>> resolved;
  const auto resolve = [&](Sinks& list) {
    const auto [entry, is_new] = resolved.try_emplace(&list.items());
    if (is_new) {
      std::vector<answers::AnswerSink> sinks = list.items();
      for (answers::AnswerSink& sink : sinks) {
        answers::resolve_paths(sink, fleet.folder);
        stage_secrets(staged, sink);
      }
      entry->second = {list, Sinks(std::move(sinks))};
    }
    list = entry->second.second;
  };
  resolve(fleet.answers);
  for (FleetTask& task : fleet.tasks) {
    if (const Status known = check_task_classes(fleet, task); !known) return with_context(known.error(), path);
    resolve(task.answers);
    task.leakage_file = beside(task.leakage_file);
    if (task.frames.kind == FrameOrigin::Kind::kReadings) series::resolve_paths(task.frames.readings, fleet.folder);
    stage_secrets(staged, task.frames.readings.broker);
    if (task.frames.kind == FrameOrigin::Kind::kAddress && !is_camera_address(task.frames.text))
      task.frames.text = beside_fleet(path, task.frames.text);
  }
  if (const Status fits = settle_tasks(fleet, fleet.tasks, true); !fits) return with_context(fits.error(), path);
  return fleet;
}

Result<Fleet> load_fleet_file(const std::string& path, bool may_be_empty, const StagedPath& staged,
                              const ModelChoice& choose = nullptr) {
  TIDELINE_TRY(const std::string text, read_file(staged_path(staged, path), limits::kYamlFileBytesMax));
  const auto cluster_of = [&](const std::string& file) { return load_cluster(staged_path(staged, beside_fleet(path, file))); };
  TIDELINE_TRY(Fleet fleet, parse_fleet(text, path, cluster_of, may_be_empty));
  return resolve_fleet(std::move(fleet), path, staged, choose);
}

}  // namespace

Result<Fleet> load_fleet(const std::string& path, bool may_be_empty) { return load_staged_fleet(path, may_be_empty, nullptr); }

Result<Fleet> load_staged_fleet(const std::string& path, bool may_be_empty, const StagedPath& staged, const ModelChoice& choose) {
  TIDELINE_TRY(Fleet fleet, load_fleet_file(path, may_be_empty, staged, choose));
  fleet.is_site = may_be_empty;
  if (const Status fits = check_sink_scopes(fleet); !fits) return with_context(fits.error(), path);
  // A site's sinks of visits outlast its last camera.
  const auto is_sensor = [&](const FleetTask& task) { return takes_signal(fleet.models[task.model]); };
  if (!fleet.is_site || !std::ranges::all_of(fleet.tasks, is_sensor))
    if (const Status fits = check_fleet_zones(fleet); !fits) return with_context(fits.error(), path);
  const std::set<std::string> paused(fleet.paused.begin(), fleet.paused.end());
  for (const FleetTask& task : fleet.tasks)
    if (paused.contains(task.name)) fleet.paused_models.push_back(task.model);
  std::erase_if(fleet.tasks, [&](const FleetTask& task) {
    return paused.contains(task.frames.kind == FrameOrigin::Kind::kCrops ? task.frames.text : task.name);
  });
  return fleet;
}

std::optional<Fleet> with_spare_config(const Fleet& fleet, std::size_t model) {
  const FleetModel& own = fleet.models[model];
  if (!own.config.empty() || std::ranges::count(fleet.tasks, model, &FleetTask::model) > 0 ||
      (!own.input.empty() && is_array_file(own.input)))
    return std::nullopt;
  Fleet configured = fleet;
  configured.models[model].config = config_beside(fleet, own);
  if (configured.models[model].config.empty()) return std::nullopt;
  read_model_traits(configured, model);
  return configured;
}

Status check_unnamed_classes(const Fleet& fleet, const FleetTask& task, std::span<const OutputStep> steps) {
  const FleetModel& model = fleet.models[task.model];
  // Sensors and second models share the sinks of cameras, whose classes are not meant for them.
  if (takes_signal(model) || task.frames.kind == FrameOrigin::Kind::kCrops) return {};
  std::vector<std::string> classes;
  for (const answers::AnswerSink& sink : task.answers) std::ranges::copy(sink.filter.classes, std::back_inserter(classes));
  for (const answers::NodeSink& sink : task.node_sinks) std::ranges::copy(sink.filter.classes, std::back_inserter(classes));
  const Status named = check_sink_class_names(classes, steps, {});
  return named ? named : with_context(named.error(), fmt::format("task '{}', model '{}'", task.name, model.name));
}

Status check_sink_classes(const Fleet& fleet, const Fleet* before, bool is_start) {
  // A sink may serve several models, so a class needs only one of them.
  std::map<std::string, std::set<std::size_t>> models_by_class;
  for (const FleetTask& task : fleet.tasks) {
    for (const answers::AnswerSink& sink : task.answers)
      for (const std::string& name : sink.filter.classes) models_by_class[name].insert(task.model);
    // Limiting a sink to some tasks does not make its class an error.
    for (std::size_t i = 0; i < fleet.sink_scopes.size(); ++i)
      if (!fleet.sink_scopes[i].names.empty())
        for (const std::string& name : fleet.answers[i].filter.classes) models_by_class[name].insert(task.model);
    for (const answers::NodeSink& sink : task.node_sinks)
      for (const std::string& name : sink.filter.classes) models_by_class[name].insert(task.model);
  }
  if (models_by_class.empty()) return {};
  std::vector<std::optional<std::vector<std::string>>> classes;
  for (const FleetModel& model : fleet.models) classes.push_back(configured_classes(model));
  for (std::size_t m = 0; m < classes.size(); ++m) {
    if (!classes[m] || !classes[m]->empty()) continue;
    TIDELINE_TRY(const Configured configured, configure({.model = fleet.models[m].file, .config = fleet.models[m].config}));
    for (const FleetTask& task : fleet.tasks)
      if (task.model == m && configured.output) TIDELINE_CHECK_OK(check_unnamed_classes(fleet, task, configured.output->steps));
  }
  std::set<std::string> earlier;
  for (const answers::AnswerSink& sink : before != nullptr ? sinks_of(*before) : std::vector<answers::AnswerSink>())
    earlier.insert(sink.filter.classes.begin(), sink.filter.classes.end());
  ErrorList errors;
  for (auto& [name, models] : models_by_class) {
    models.insert(fleet.paused_models.begin(), fleet.paused_models.end());
    if (((is_start && fleet.is_site) || earlier.contains(name)) &&
        std::ranges::all_of(models, [&](std::size_t model) { return takes_signal(fleet.models[model]); }))
      continue;
    std::vector<std::string_view> known;
    bool are_all_known = true;
    for (const std::size_t model : models) {
      const auto& names = classes[model];
      if (names) known.insert(known.end(), names->begin(), names->end());
      are_all_known = are_all_known && names;
    }
    if (!are_all_known || is_digits(name) || std::ranges::count(known, name) > 0) continue;
    if (is_start && !known.empty()) continue;
    errors.add(
        Error{ErrorCode::kInvalidArgument, fmt::format("a sink filters on the class '{}', which no model of its tasks has{}",
                                                       printable(name), instead_of_class(name, known))});
  }
  return errors.status();
}

Result<Fleet> load_partial_fleet(const std::string& path, const StagedPath& staged) {
  return load_fleet_file(path, true, staged);
}

Status check_fleet_text(std::string_view yaml, const std::string& path, const Cluster& cluster) {
  TIDELINE_TRY(Fleet parsed, parse_fleet(yaml, "generated fleet", [&](const std::string&) { return cluster; }));
  TIDELINE_TRY(const Fleet fleet, resolve_fleet(std::move(parsed), path));
  return check_fleet_zones(fleet);
}

}  // namespace tideline::fleet
