#include "control/watch/task_edits.h"

#include <algorithm>
#include <map>
#include <optional>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/site/yaml_lists.h"
#include "control/watch/pace.h"
#include "core/base/limits.h"
#include "core/base/quantities.h"
#include "planning/choose/tiled_choice.h"
#include "planning/task/options.h"

namespace tideline::watch {
namespace {

constexpr const char* kTasks = "tasks";

Keys task_entry(const FleetText& text, std::size_t task) { return text.entries(kTasks).at(task); }

// A camera's address alone becomes a map.
Status set_camera_key(FleetText& text, std::size_t task, const std::string& key, const std::string& value) {
  const std::string frames = value_of(task_entry(text, task), "frames");
  if (!keys_of(frames).empty()) return text.set(kTasks, task, {"frames", key}, value);
  return text.set(kTasks, task, {"frames"}, fmt::format("{{address: {}, {}: {}}}", frames, key, value));
}

double rate_in(const Keys& keys) {
  const auto rate = parse_frequency(text_of(keys, "rate"), limits::kFleetRateMin, limits::kFleetRateMax);
  return rate ? *rate : 0;
}

// "max_boxes" for --then-max-boxes. Nothing for an option that selects no crops.
std::optional<std::string> crop_key(const TaskOption& option) {
  if (option.needs != Feature::kThen || (option.where & kAtThen) == 0) return std::nullopt;
  std::string key(option.flag.substr(std::string_view("--then-").size()));
  std::ranges::replace(key, '-', '_');
  return key;
}

// For a task that keeps its second model.
Status set_crop_options(FleetText& text, std::size_t task, const TaskSpec& spec) {
  const Keys entry = task_entry(text, task);
  for (const auto& [option, value] : spec.texts) {
    const auto key = crop_key(*option);
    if (!key) continue;
    if (!entry.contains("then"))
      return Error{ErrorCode::kInvalidArgument, fmt::format("task '{}': {} needs --then", text_of(entry, "name"), option->flag)};
    std::vector<std::string> classes;
    for (const std::string& name : spec.then.crops.classes) classes.push_back(site::yaml_string(name));
    TIDELINE_CHECK_OK(
        text.set(kTasks, task, {"then", *key}, *key == "classes" ? fmt::format("[{}]", fmt::join(classes, ", ")) : value));
    if (*key == "max_boxes")
      TIDELINE_CHECK_OK(
          text.set(kTasks, task, {"then", "rate"}, fmt::format("{:g}/s", crop_rate_hz(spec.then.crops, rate_in(entry)))));
  }
  return {};
}

}  // namespace

Status set_source(FleetText& text, std::size_t task, const Source& source, bool is_same_place) {
  const std::string frames = frames_yaml({}, source);
  const Keys present = keys_of(value_of(task_entry(text, task), "frames"));
  if (present.contains("address") && !source.has_readings) return text.set(kTasks, task, {"frames", "address"}, frames);
  if (present.empty() || !is_same_place) return text.set(kTasks, task, {"frames"}, frames);
  for (const auto& [key, value] : keys_of(frames)) TIDELINE_CHECK_OK(text.set(kTasks, task, {"frames", key}, value));
  return {};
}

Status set_options(FleetText& text, std::size_t task, const Site& site) {
  Site at_its_rate = site;
  if (const double rate_hz = rate_in(task_entry(text, task)); rate_hz > 0) at_its_rate.pace.rate_hz = rate_hz;
  for (const auto& [key, value] : option_keys(at_its_rate)) TIDELINE_CHECK_OK(text.set(kTasks, task, {key}, value));
  if (site.task.then.model.empty()) TIDELINE_CHECK_OK(set_crop_options(text, task, site.task));
  const Keys entry = task_entry(text, task);
  // Crops are raw pixels.
  if (entry.contains("then") && (site.task.keeps_blocks() || site.task.choice.question.limits.leakage)) {
    TIDELINE_CHECK_OK(text.set(kTasks, task, {"then", "node"}, site::yaml_string(site.node)));
    TIDELINE_CHECK_OK(text.set(kTasks, task, {"then", "keep_on_source"}, "1"));
  }
  if (site.task.camera_timeout)
    TIDELINE_CHECK_OK(set_camera_key(text, task, "timeout", fmt::format("{}ms", site.task.camera_timeout->count())));
  if (!site.task.hwaccel.empty()) TIDELINE_CHECK_OK(set_camera_key(text, task, "hwaccel", site::yaml_string(site.task.hwaccel)));
  if (site.zones.empty()) return {};
  if (!entry.contains("zones")) return text.set(kTasks, task, {"zones"}, write_zones(site.zones));
  for (const auto& [name, zone] : keys_of(write_zones(site.zones)))
    TIDELINE_CHECK_OK(text.set(kTasks, task, {"zones", name}, zone));
  return {};
}

Status set_rate(FleetText& text, std::size_t task, double rate_hz) {
  const Keys entry = task_entry(text, task);
  const double before_hz = rate_in(entry), crops_hz = rate_in(keys_of(value_of(entry, "then")));
  if (before_hz == rate_hz) return {};
  if (before_hz > 0 && crops_hz > 0)
    TIDELINE_CHECK_OK(text.set(kTasks, task, {"then", "rate"},
                               fmt::format("{:g}/s", std::min(limits::kFleetRateMax, crops_hz * rate_hz / before_hz))));
  return text.set(kTasks, task, {"rate"}, fmt::format("{}/s", rate_hz));
}

Status set_deadline(FleetText& text, std::size_t task, Millis deadline) {
  return text.set(kTasks, task, {"deadline"}, fmt::format("{}s", deadline.count() / 1e3));
}

bool can_unset(const std::string& flag) {
  if (flag == "zone" || flag == "camera-timeout" || flag == "hwaccel" || flag == "tolerance" || flag == "pause" ||
      flag == "classes")
    return true;
  const TaskOption* const option = find_option("--" + flag, kAtWatch);
  if (option != nullptr && crop_key(*option)) return true;
  return option != nullptr && (option->where & kAtFleet) != 0 && option->form != OptionForm::kRepeated &&
         option->feature != Feature::kLatency;
}

Status unset_option(FleetText& text, std::size_t task, const std::string& flag, const std::string& value) {
  if (flag == "camera-timeout" || flag == "hwaccel")
    return text.set(kTasks, task, {"frames", flag == "hwaccel" ? "hwaccel" : "timeout"}, std::nullopt);
  if (flag == "pause") return text.set(kTasks, task, {"paused"}, std::nullopt);
  if (flag == "zone") {
    const Keys zones = keys_of(value_of(task_entry(text, task), "zones"));
    if (value.empty() || (zones.size() == 1 && zones.contains(value))) return text.set(kTasks, task, {"zones"}, std::nullopt);
    return text.set(kTasks, task, {"zones", value}, std::nullopt);
  }
  if (const TaskOption* const option = find_option("--" + flag, kAtWatch)) {
    if (const auto key = crop_key(*option)) return text.set(kTasks, task, {"then", *key}, std::nullopt);
    for (const TaskOption& other : task_options())
      if (other.needs != Feature::kNone && other.needs == option->feature && (other.where & kAtFleet) != 0)
        TIDELINE_CHECK_OK(text.set(kTasks, task, {other.key()}, std::nullopt));
  }
  std::string key = flag;
  std::ranges::replace(key, '-', '_');
  // The table of options does not state these dependencies.
  static const std::multimap<std::string, std::string> kDependent{
      {"tiles", "work_stealing"}, {"codec", "tolerance"}, {"limit", "leakage_file"}};
  for (const auto& [needed, dependent] : kDependent)
    if (needed == key) TIDELINE_CHECK_OK(text.set(kTasks, task, {dependent}, std::nullopt));
  return text.set(kTasks, task, {key}, std::nullopt);
}

Status share_source_node(FleetText& text, const std::string& node) {
  const std::vector<Keys> entries = text.entries(kTasks);
  std::vector<std::size_t> sharing;
  bool has_tiles = false;
  for (std::size_t i = 0; i < entries.size(); ++i) {
    const auto is_here = [&](const char* key) { return !entries[i].contains(key) || text_of(entries[i], key) == node; };
    if (!is_here("source") || !is_here("node")) continue;
    sharing.push_back(i);
    const std::string tiles = text_of(entries[i], "tiles");
    has_tiles = has_tiles || (!tiles.empty() && tiles != "auto" && tiles != "off");
  }
  if (!has_tiles || sharing.size() < 2) return {};
  for (const std::size_t i : sharing) {
    if (!parse_tile_grid(text_of(entries[i], "tiles")))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("task '{}': tiles share a node only if all its tasks have a grid and `work_stealing`: give every "
                               "source a grid, such as --tiles 2x2",
                               text_of(entries[i], "name"))};
    if (!entries[i].contains("work_stealing")) TIDELINE_CHECK_OK(text.set(kTasks, i, {"work_stealing"}, "{}"));
  }
  return {};
}

}  // namespace tideline::watch
