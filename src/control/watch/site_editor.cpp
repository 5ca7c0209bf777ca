#include "control/watch/site_editor.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <set>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/site/start_options.h"
#include "control/site/yaml_lists.h"
#include "control/watch/change_reports.h"
#include "control/watch/site_import.h"
#include "control/watch/task_edits.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/platform/command_folder.h"
#include "core/platform/files.h"
#include "models/model/data_files.h"
#include "models/model/hub_layout.h"
#include "planning/fleet/fleet_loader.h"
#include "planning/fleet/second_task.h"
#include "planning/fleet/task_zones.h"
#include "planning/task/options.h"
#include "runtime/sinks/destination.h"
#include "runtime/sinks/site_id.h"

namespace tideline::watch {
namespace {

namespace fs = std::filesystem;
using site::path_in;

constexpr double kDefaultRateHz = 5;

std::set<std::string> used_models(const FleetText& text) {
  std::set<std::string> names;
  for (const Keys& task : text.entries("tasks"))
    names.insert({text_of(task, "model"), text_of(keys_of(value_of(task, "then")), "model")});
  return names;
}

// A cluster file may serve several sites, so the tasks show which node is this one's.
Result<std::string> source_node_of(const StoredSite& stored, const Site& site) {
  const Cluster& cluster = stored.fleet.cluster;
  std::set<std::size_t> used;
  for (const fleet::FleetTask& task : stored.fleet.tasks)
    for (const fleet::FleetSource& source : task.sources)
      if (!task.frames.is_on_node()) used.insert(source.node);
  auto node = static_cast<std::size_t>(cluster.source);
  if (stored.settings.own_node.empty() && used.size() == 1) node = *used.begin();
  if (stored.settings.own_node.empty() && stored.fleet.tasks.empty() && !stored.fleet.is_local) {
    TIDELINE_TRY(const SourcedCluster sourced, read_with_source(stored.fleet.cluster_file, source_query_of(site.task)));
    return sourced.cluster.nodes[static_cast<std::size_t>(sourced.cluster.source)].name;
  }
  const std::string& name = cluster.nodes[node].name;
  if (site.task.source.empty() || site.task.source == name) return name;
  return Error{
      ErrorCode::kInvalidArgument,
      fmt::format("--source: this site's requests start at '{}'; to move a task, change its `source` in fleet.yaml", name)};
}

class SiteEditor {
 public:
  SiteEditor(site::FolderEdit& edit, const StoredSite& stored, Site site)
      : edit_(edit),
        stored_(stored),
        site_(std::move(site)),
        settings_(stored.settings),
        text_(stored.text, path_in(stored.folder, site::kFleetFile)),
        imported_{stored.folder} {}

  Result<EditedSite> apply() {
    TIDELINE_TRY(site_.node, source_node_of(stored_, site_));
    TIDELINE_CHECK_OK(restore_wanted_rates());
    TIDELINE_CHECK_OK(put_models());
    TIDELINE_CHECK_OK(put_machines());
    TIDELINE_CHECK_OK(select_tasks());
    for (const std::string& option : site_.unset) TIDELINE_CHECK_OK(unset(option));
    TIDELINE_CHECK_OK(put_tasks());
    if (site_.pauses) TIDELINE_CHECK_OK(pause_tasks());
    TIDELINE_CHECK_OK(put_sinks(text_, stored_.folder, site_, sink_tasks(), imported_.notes));
    for (auto [flag, value] : site_.dashboard) {
      // Not copied: a renewed certificate or a removed login must take effect.
      imported_.refer_to(value);
      settings_.dashboard[flag] = value;
    }
    if (site_.phone) TIDELINE_CHECK_OK(open_to_phone(edit_, *site_.phone, settings_.dashboard, imported_.notes));
    if (site_.reports_changes) {
      settings_.version = site::Settings().version;
      settings_.reports_changes = settings_.records_all_visits = true;
    }
    if (settings_.reports_changes != stored_.settings.reports_changes && (!site_.named_tasks.empty() || !site_.sources.empty()))
      imported_.notes.emplace_back(
          settings_.reports_changes
              ? "--changes applies to all cameras of the site; Home Assistant can get a picture from each one that it covers"
              : "--unset changes applies to all cameras of the site");
    return finish();
  }

  Result<bool> remove(const std::string& name) {
    const auto task = text_.find("tasks", name);
    if (!task || text_.entries("tasks")[*task].contains("count")) return false;
    TIDELINE_CHECK_OK(text_.remove("tasks", *task));
    TIDELINE_CHECK_OK(remove_from_scopes(text_, name));
    TIDELINE_CHECK_OK(finish());
    return true;
  }

 private:
  // 1.0.0 wrote its lowered rates into the fleet file.
  Status restore_wanted_rates() {
    if (settings_.max_rate_hz <= settings_.rate_hz || site::is_running(stored_.folder)) return {};
    for (const fleet::FleetTask& task : stored_.fleet.tasks)
      if (const auto entry = text_.find("tasks", task.name);
          entry && task.rate_hz == settings_.rate_hz && is_elastic(stored_.fleet, task))
        TIDELINE_CHECK_OK(set_rate(text_, *entry, settings_.max_rate_hz));
    settings_.max_rate_hz = settings_.rate_hz = 0;
    return {};
  }

  // A name under `models`: the one that the model has, or else a free one.
  std::string entry_for(std::optional<std::size_t> known, const std::string& name) const {
    if (known) return stored_.fleet.models[*known].name;
    constexpr std::size_t kStemBytesMax = 40;
    std::string stem = fs::path(name).stem().string().substr(0, kStemBytesMax);
    const auto is_letter = [](char each) { return each >= 'a' && each <= 'z'; };
    if (!is_name(stem) || !is_letter(stem.front()) || stem == "null") stem = "model";
    std::string entry = stem;
    for (int number = 2; text_.find("models", entry) || entry == site_.model_entry || entry == "leakage" || entry == "onnx";
         ++number)
      entry = fmt::format("{}{}", stem, number);
    return entry;
  }

  std::string folder_for(const std::string& entry) const {
    const auto index = text_.find("models", entry);
    const std::string file = index ? text_of(text_.entries("models")[*index], "file") : "";
    return file.starts_with("models/") ? fs::path(file).parent_path().string() : "models/" + entry;
  }

  Status put_model(const std::string& entry, const std::string& name, const std::string& file, const std::string& config,
                   const std::string& input) {
    if (!name.empty()) settings_.origins[origin_key(entry)] = name;
    const auto index = text_.find("models", entry);
    if (!index) {
      imported_.notes.push_back(fmt::format("added the model {}", entry));
      return text_.append("models", model_yaml(entry, file, config, input));
    }
    for (const auto& [key, path] : {std::pair{"file", &file}, {"config", &config}})
      if (!path->empty()) TIDELINE_CHECK_OK(text_.set("models", *index, {key}, site::yaml_string(*path)));
    return {};
  }

  Status put_models() {
    TaskSpec::Second& then = site_.task.then;
    known_model_ = stored_.model_for(site_);
    names_model_ = !site_.model.empty();
    site_.model_entry.clear();
    site_.model_entry = entry_for(known_model_, site_.model_name);
    if (!then.model.empty())
      site_.second_entry = entry_for(stored_.model_named(site_.second_name, then.model), site_.second_name);
    const std::string into = folder_for(site_.model_entry);
    if (auto inferred = site_.files.extract(kConfigFile))
      site_.files[site_.config = into + "/" + kConfigFile] = inferred.mapped();
    TIDELINE_CHECK_OK(imported_.take(site_, into, folder_for(site_.second_entry)));
    if (names_model_ || !site_.config.empty())
      TIDELINE_CHECK_OK(
          put_model(site_.model_entry, site_.model_name, site_.model, site_.config, site_.has_images ? kSampleFile : ""));
    if (!then.model.empty()) TIDELINE_CHECK_OK(put_model(site_.second_entry, site_.second_name, then.model, then.config, ""));
    TIDELINE_CHECK_OK(update_files(imported_));
    TIDELINE_CHECK_OK(stage_weights());
    return retire_companions();
  }

  // Whether the user has changed the copy. The motion filter of --changes does not count.
  bool is_edited(const std::string& name) const {
    const auto origin = settings_.origins.find(name);
    const auto text = read_file(path_in(stored_.folder, name), limits::kYamlFileBytesMax);
    if (origin == settings_.origins.end() || !text || fingerprint(*text) == origin->second) return false;
    const auto plain = with_motion_filter(*text, name, false);
    return !stored_.settings.reports_changes || !plain || fingerprint(*plain) != origin->second;
  }

  // Writes those whose original has changed since it was last copied.
  Status update_files(const Import& taken) {
    const site::Texts origins = taken.origins();
    for (const Files* group : {&taken.copies, &taken.files})
      for (const auto& [name, value] : *group) {
        const bool is_of_model = origins.contains(name), is_there = site::has(stored_.folder, name);
        if (is_of_model && is_there && value_of(settings_.origins, name) == origins.at(name)) continue;
        const std::string path = path_in(stored_.folder, name);
        const bool keeps_previous = group == &taken.files && is_edited(name);
        if (keeps_previous) TIDELINE_CHECK_OK(edit_.copy(name + ".previous", path));
        TIDELINE_CHECK_OK(group == &taken.copies ? edit_.copy(name, value) : edit_.write(name, value));
        if (!is_of_model) continue;
        settings_.origins[name] = origins.at(name);
        written_.insert(name);
        if (is_there)
          imported_.notes.push_back("updated " + printable(path, 400) +
                                    (keeps_previous ? "; your edited version now ends in .previous" : ""));
      }
    return {};
  }

  // External data is not read through links, so a model and its weights are staged together.
  Status stage_weights() {
    for (const auto& [model, original] : imported_.copies) {
      if (written_.empty() || (model != site_.model && !model.ends_with(".onnx"))) continue;
      const auto weights = data_file_names(original);
      // A private model is no ONNX file.
      if (!weights) continue;
      for (const std::string& data : *weights) {
        TIDELINE_CHECK_OK(edit_.include(model));
        TIDELINE_CHECK_OK(edit_.include((fs::path(model).parent_path() / data).lexically_normal()));
      }
    }
    return {};
  }

  // A model uses some files beside it without naming them, so their copies must go when the originals have.
  Status retire_companions() {
    for (const auto& [model, original] : imported_.copies) {
      if (!model.ends_with(".onnx")) continue;
      std::vector<std::string> names;
      for (const char* stating : kHubStatingFiles) names.push_back(hub_config_folder(model) / stating);
      for (const char* extension : {".yaml", ".leakage.json", ".readings", ".onnx.origin"})
        names.push_back(fs::path(model).replace_extension(extension));
      for (const std::string& name : names) {
        const std::string path = path_in(stored_.folder, name);
        std::error_code ignored;
        const auto names_it = [&](const fleet::FleetModel& each) { return fs::equivalent(each.config, path, ignored); };
        if (imported_.copies.contains(name) || imported_.files.contains(name) ||
            std::ranges::any_of(stored_.fleet.models, names_it))
          continue;
        if (settings_.origins.erase(name) == 0 || !site::has(stored_.folder, name)) continue;
        TIDELINE_CHECK_OK(edit_.copy(name + ".previous", path));
        TIDELINE_CHECK_OK(edit_.remove(name));
        imported_.notes.push_back(printable(path, 400) + " has lost its original, and now ends in .previous");
      }
    }
    return {};
  }

  Status put_machines() {
    const std::string& file = stored_.fleet.cluster_file;
    if (std::error_code ignored;
        !site_.task.cluster.empty() && !fs::equivalent(file, path_in(stored_.folder, site_.task.cluster), ignored))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("the site in {0} has another cluster: add machines with `tideline fleet invite {0}`, or edit {1}",
                               suggested_word(stored_.folder), printable(file, 400))};
    if (site_.device.empty() && std::ranges::count(site_.unset, "device") > 0) site_.device = "cpu";
    if (site_.device.empty()) return {};
    const std::size_t node = node_index(stored_.fleet.cluster, settings_.own_node);
    if (std::error_code ignored;
        node == stored_.fleet.cluster.nodes.size() || !fs::equivalent(file, path_in(stored_.folder, site::kClusterFile), ignored))
      return Error{ErrorCode::kInvalidArgument, "--device is for the node that a site starts itself, and this site has none"};
    const std::string device = site_.device == "cpu" ? "" : site_.device;
    if (stored_.fleet.cluster.nodes[node].device == device) return {};
    TIDELINE_TRY(const std::string text, site::cluster_with_device(file, node, device));
    has_new_device_ = true;
    return edit_.write(site::kClusterFile, text);
  }

  // The tasks that the command line names. Without any: those of its model, or those that a new model can take over, or else the
  // cameras, or else all.
  Status select_tasks() {
    selected_ = site_.named_tasks;
    for (const Source& source : site_.sources)
      if (stored_.task(source.task) != nullptr) selected_.push_back(source.task);
    for (const std::string& name : selected_)
      if (!text_.find("tasks", name))
        return Error{ErrorCode::kInvalidArgument,
                     fmt::format("the task '{}' has no entry of its own in the site's fleet file: edit that file", name)};
    if (!site_.sources.empty() || !selected_.empty()) return {};
    const InputKind kind = !names_model_ || site_.has_images ? InputKind::kImages
                           : site_.fixed_rate_hz > 0         ? InputKind::kSound
                                                             : InputKind::kReadings;
    std::vector<std::string> all;
    std::set<std::string> models;
    for (const Keys& task : text_.entries("tasks")) {
      const std::string model = text_of(task, "model");
      const fleet::FleetModel& listed = *std::ranges::find(stored_.fleet.models, model, &fleet::FleetModel::name);
      all.push_back(text_of(task, "name"));
      if (names_model_ && known_model_ ? model != site_.model_entry : input_kind(listed) != kind) continue;
      selected_.push_back(all.back());
      models.insert(model);
    }
    if (!names_model_ && selected_.empty()) selected_ = all;
    if (!names_model_ || known_model_ || models.size() == 1) return {};
    return Error{ErrorCode::kInvalidArgument,
                 models.empty() ? "no source of the site fits this model: name one, as in tideline watch MODEL NAME=SOURCE"
                                : fmt::format("several models run on such sources: name the tasks for this one behind it, of {}",
                                              fmt::join(selected_, ", "))};
  }

  Status unset(const std::string& option) {
    const std::string flag = option.substr(0, option.find('=')), value = option.substr(std::min(option.size(), flag.size() + 1));
    const std::string before = text_.text();
    bool was_set = false;
    if (!value.empty() && flag != "events" && flag != "zone")
      return Error{ErrorCode::kInvalidArgument, "--unset takes a value only in events=SINK and zone=NAME"};
    if (flag == "events" || flag == "home-assistant") {
      TIDELINE_TRY(was_set, flag == "events" ? remove_sinks(text_, stored_.folder, value, sink_tasks(), imported_.notes)
                                             : remove_home_assistant(text_, settings_.reports_changes, sink_tasks()));
    } else if (flag == "changes") {
      was_set = std::exchange(settings_.reports_changes, false);
    } else if (flag == "phone") {
      TIDELINE_TRY(was_set, close_to_phone(edit_, settings_.dashboard));
    } else if (flag == "dashboard-edit") {
      was_set = unset_dashboard_edit(edit_, settings_.dashboard);
    } else if (flag == "device") {
      was_set = has_new_device_;
    } else if (can_unset(flag)) {
      for (const std::string& name : selected_) TIDELINE_CHECK_OK(unset_option(text_, *text_.find("tasks", name), flag, value));
      was_set = text_.text() != before;
    } else {
      was_set = settings_.dashboard.erase(flag) > 0;
    }
    const TaskNames from = flag == "events" || flag == "home-assistant" ? sink_tasks() : TaskNames();
    if (!was_set)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("--unset: the site has no {}--{} that could be removed{}{}", value.empty() ? "" : "such ",
                               printable(flag), from.empty() ? "" : " from ", fmt::join(from, ", "))};
    if (value.empty())
      imported_.notes.push_back(
          fmt::format("removed --{}{}{}", printable(flag), from.empty() ? "" : " from ", fmt::join(from, ", ")));
    else if (flag == "zone")
      imported_.notes.push_back("removed the zone " + terminal_safe(value));
    return {};
  }

  // Only bare names limit a sink, so that the command which has created a site can be repeated.
  TaskNames sink_tasks() const { return names_model_ || !site_.sources.empty() ? TaskNames() : site_.named_tasks; }

  // What all tasks of its model have of these holds for a new one too: a camera must not leave the site by an omission.
  Status inherit_options(std::size_t task) {
    if (stored_.settings.version < 2) return {};
    std::vector<Keys> peers = FleetText(stored_.text, "").entries("tasks");
    std::erase_if(peers, [&](const Keys& peer) {
      const fleet::FleetTask* const known = stored_.task(text_of(peer, "name"));
      return known == nullptr || (input_kind(stored_.fleet.models[known->model]) == InputKind::kImages) != site_.has_images;
    });
    for (const std::string key : {"keep_on_source", "max_loss"}) {
      std::string flag = key;
      std::ranges::replace(flag, '_', '-');
      const auto has_it = [&](const Keys& peer) { return peer.contains(key); };
      if (peers.empty() || !std::ranges::all_of(peers, has_it) || has_it(text_.entries("tasks")[task]) ||
          std::ranges::count(site_.unset, flag) > 0)
        continue;
      // A number of blocks means nothing to another model.
      const bool is_other_model = text_of(peers.front(), "model") != site_.model_entry;
      TIDELINE_CHECK_OK(text_.set("tasks", task, {key}, key != "max_loss" && is_other_model ? "input" : peers.front().at(key)));
      imported_.notes.push_back(fmt::format("it has the --{} of the other sources", flag));
    }
    return {};
  }

  Status add_task(const Source& source) {
    const auto& tasks = stored_.fleet.tasks;
    const auto peer = std::ranges::find_if(tasks, [&](const fleet::FleetTask& task) { return task.model == known_model_; });
    const double rate_hz = site_.fixed_rate_hz > 0 ? site_.fixed_rate_hz : peer != tasks.end() ? peer->rate_hz : kDefaultRateHz;
    // fit_tasks() lengthens it.
    if (settings_.deadline_s == 0) settings_.deadline_s = 1;
    site_.pace = {.rate_hz = site_.rate_hz.value_or(rate_hz),
                  .deadline = peer != tasks.end() ? peer->deadline : Millis(1e3 * settings_.deadline_s)};
    TIDELINE_CHECK_OK(text_.append("tasks", task_yaml(site_, source, false)));
    imported_.notes.push_back(fmt::format("added task {}, which reads {}", source.task, source.shown));
    return inherit_options(text_.entries("tasks").size() - 1);
  }

  Status change_task(const std::string& name) {
    const std::size_t task = *text_.find("tasks", name);
    if (names_model_) TIDELINE_CHECK_OK(text_.set("tasks", task, {"model"}, site_.model_entry));
    if (names_model_ && site_.fixed_rate_hz > 0) TIDELINE_CHECK_OK(set_rate(text_, task, site_.fixed_rate_hz));
    if (const auto source = std::ranges::find(site_.sources, name, &Source::task); source != site_.sources.end()) {
      const fleet::FrameOrigin& frames = stored_.task(name)->frames;
      TIDELINE_CHECK_OK(set_source(text_, task, *source, frames.has_readings() && place_of(frames.readings) == source->place));
    }
    return set_options(text_, task, site_);
  }

  Status put_tasks() {
    const auto is_of_tasks = [](const auto& given) { return given.first->feature != Feature::kDevice; };
    const bool changes_tasks = names_model_ || !site_.sources.empty() || std::ranges::any_of(site_.task.texts, is_of_tasks) ||
                               site_.tolerance > 0 || !site_.classes.empty();
    for (std::size_t i = 0; changes_tasks && i < selected_.size(); ++i) TIDELINE_CHECK_OK(change_task(selected_[i]));
    for (const Source& source : site_.sources)
      if (stored_.task(source.task) == nullptr) TIDELINE_CHECK_OK(add_task(source));
    const std::vector<Keys> tasks = text_.entries("tasks");
    bool is_each_paced = true;
    for (std::size_t i = 0; i < tasks.size(); ++i) {
      // With a source, the rate and the deadline are those of all tasks of its model.
      const bool is_paced = std::ranges::count(selected_, text_of(tasks[i], "name")) > 0 ||
                            (!site_.sources.empty() && text_of(tasks[i], "model") == site_.model_entry);
      is_each_paced = is_each_paced && is_paced;
      if (is_paced && site_.rate_hz) TIDELINE_CHECK_OK(set_rate(text_, i, *site_.rate_hz));
      if (is_paced && site_.fixed_deadline) TIDELINE_CHECK_OK(set_deadline(text_, i, *site_.fixed_deadline));
    }
    if (site_.fixed_deadline && (is_each_paced || site_.fixed_deadline->count() == 1e3 * settings_.deadline_s)) {
      settings_.deadline_s = site_.fixed_deadline->count() / 1e3;
      settings_.is_deadline_fixed = true;
    }
    return tasks == FleetText(stored_.text, "").entries("tasks") ? Status() : share_source_node(text_, site_.node);
  }

  Status pause_tasks() {
    std::vector<std::string> names = selected_;
    for (const Source& source : site_.sources) names.push_back(source.task);
    for (const std::string& name : names) TIDELINE_CHECK_OK(text_.set("tasks", *text_.find("tasks", name), {"paused"}, "true"));
    return {};
  }

  // Models that had no task before are there for submitted ones.
  Status remove_unused_models() {
    const std::set<std::string> used = used_models(text_);
    for (const std::string& name : used_models(FleetText(stored_.text, ""))) {
      const auto index = text_.find("models", name);
      if (!index || used.contains(name) || text_.entries("models").size() == 1) continue;
      TIDELINE_CHECK_OK(text_.remove("models", *index));
      settings_.origins.erase(origin_key(name));
      imported_.notes.push_back(fmt::format("removed the model {}, which has no task any more", name));
    }
    return {};
  }

  Status put_motion_filter(const fleet::FleetModel& model) {
    std::error_code ignored;
    std::string config = edit_.name_of(model.config).value_or(fs::absolute(model.config, ignored).string());
    // The user's own file stays as it is.
    if (!imported_.make_relative(config)) {
      if (!settings_.reports_changes) return {};
      Import copy{stored_.folder};
      std::string no_model;
      TIDELINE_CHECK_OK(copy.take_model(no_model, config, folder_for(model.name)));
      TIDELINE_CHECK_OK(update_files(copy));
      TIDELINE_CHECK_OK(put_model(model.name, "", "", config, ""));
    }
    // Otherwise the user may have taken the filter out.
    if (!site_.reports_changes && settings_.reports_changes == stored_.settings.reports_changes && !written_.contains(config))
      return {};
    const std::string path = path_in(stored_.folder, config);
    TIDELINE_TRY(std::string text, read_file(edit_.staged(path), limits::kYamlFileBytesMax));
    TIDELINE_TRY(text, with_motion_filter(text, path, settings_.reports_changes));
    return edit_.write(config, text);
  }

  Status follow_changes(const fleet::Fleet& fleet) {
    if (!settings_.reports_changes && !stored_.settings.reports_changes) return {};
    std::set<std::size_t> models;
    for (const fleet::FleetTask& task : fleet.tasks)
      if (task.frames.kind != fleet::FrameOrigin::Kind::kCrops) models.insert(task.model);
    for (const std::size_t m : models)
      if (const fleet::FleetModel& model = fleet.models[m]; input_kind(model) == InputKind::kImages && !model.config.empty())
        TIDELINE_CHECK_OK(put_motion_filter(model));
    const bool had_sink = has_home_assistant(FleetText(stored_.text, "")) &&
                          (std::ranges::count(site_.unset, "home-assistant") == 0 || !site_.has_home_assistant);
    const HomeAssistantEvents before = home_assistant_events(stored_.fleet, had_sink && stored_.settings.reports_changes),
                              after = home_assistant_events(fleet, settings_.reports_changes);
    TIDELINE_CHECK_OK(set_home_assistant_events(text_, before, after));
    if (settings_.reports_changes && (site_.reports_changes || !site_.sinks.empty()))
      TIDELINE_CHECK_OK(send_only_changes(text_, imported_.notes));
    // The user may have written that key, so it is not taken back.
    if (!settings_.reports_changes && has_remote_changes(text_))
      imported_.notes.emplace_back("sinks with `changes: true` keep it; give them again with `changes: false` for every result");
    if (has_home_assistant(text_) && before.picture && !after.picture)
      imported_.notes.emplace_back("Home Assistant gets no picture any more");
    if (settings_.reports_changes == stored_.settings.reports_changes) return {};
    TIDELINE_TRY(answers::SiteId id, answers::read_site_id(stored_.folder));
    id.is_sparse = settings_.reports_changes;
    return id.name.empty() ? Status() : edit_.write(answers::kSiteIdFile, answers::site_id_file(id));
  }

  // Stores the secrets that the fleet file names, and deletes those that it has ceased to name.
  Result<std::string> put_secrets() {
    std::string text = text_.text();
    const auto names = [](const std::string& yaml, const std::string& name) { return yaml.find(name) != std::string::npos; };
    site::Texts values;
    for (const auto& [variable, value] : stored_.secrets) {
      if (!names(stored_.text, "${" + variable + "}") || names(text, "${" + variable + "}")) continue;
      values[variable] = "";
      if (const std::size_t at = text.find(fmt::format("\n# {} in {} ", variable, site::kSecretsFile)); at != std::string::npos)
        text.erase(at, text.find('\n', at + 1) - at);
    }
    for (const Secret& secret : site_.secrets) {
      if (!names(text, "${" + secret.variable + "}") || value_of(stored_.secrets, secret.variable) == secret.value) continue;
      values[secret.variable] = secret.value;
      if (stored_.secrets.contains(secret.variable))
        imported_.notes.push_back("changed " + secret.meaning);
      else if (const std::size_t at = text.find("\nversion:"); at != std::string::npos)
        text.insert(at + 1, secret_comment(secret));
    }
    if (!values.empty()) {
      const auto present = read_file(path_in(stored_.folder, site::kSecretsFile), limits::kYamlFileBytesMax);
      TIDELINE_CHECK_OK(edit_.write(site::kSecretsFile, site::with_secrets(present ? *present : "", values)));
    }
    if (const auto files = list_files(path_in(stored_.folder, kSecretsFolder)))
      for (const std::string& file : *files)
        if (const std::string name = fmt::format("{}/{}", kSecretsFolder, file); names(stored_.text, name) && !names(text, name))
          TIDELINE_CHECK_OK(edit_.remove(name));
    return text;
  }

  Result<EditedSite> finish() {
    const std::string file = path_in(stored_.folder, site::kFleetFile);
    TIDELINE_CHECK_OK(remove_unused_models());
    TIDELINE_CHECK_OK(edit_.write(site::kFleetFile, text_.text()));
    const auto staged = [&](const std::string& path) { return edit_.staged(path); };
    // Its sinks need not fit its tasks yet.
    TIDELINE_TRY(const fleet::Fleet partial, fleet::load_partial_fleet(file, staged));
    if (std::ranges::any_of(site_.sinks, &answers::AnswerFilter::needs_tracking, &answers::AnswerSink::filter))
      TIDELINE_CHECK_OK(fleet::check_fleet_zones(partial));
    TIDELINE_CHECK_OK(follow_changes(partial));
    TIDELINE_TRY(const std::string text, put_secrets());
    TIDELINE_CHECK_OK(edit_.write(site::kFleetFile, text));
    if (settings_ != stored_.settings) TIDELINE_CHECK_OK(edit_.write(site::kSettingsFile, site::settings_yaml(settings_)));
    TIDELINE_CHECK_OK(fleet::load_staged_fleet(file, true, staged));

    EditedSite edited{.notes = imported_.notes};
    for (std::string& note : idle_sink_notes(stored_.fleet, partial)) edited.notes.push_back(std::move(note));
    std::map<std::string, Keys> before;
    for (const Keys& task : FleetText(stored_.text, file).entries("tasks")) before[text_of(task, "name")] = task;
    for (const Keys& task : text_.entries("tasks")) {
      const std::string name = text_of(task, "name");
      const bool is_new = !before.contains(name);
      const bool is_changed = !is_new && before.at(name) != task;
      if (std::ranges::count(partial.paused, name) > 0) {
        if (is_new || is_changed)
          edited.notes.push_back(fmt::format("task {0} is paused; to resume it: tideline watch {0} --site {1} --unset pause",
                                             name, suggested_word(stored_.folder)));
        continue;
      }
      if (is_changed) edited.notes.push_back("changed task " + name);
      const bool has_new_files = !written_.empty() && text_of(task, "model") == site_.model_entry;
      if (is_new || is_changed || has_new_files || has_new_device_) edited.tasks.push_back(name);
    }
    return edited;
  }

  site::FolderEdit& edit_;
  const StoredSite& stored_;
  Site site_;
  site::Settings settings_;
  FleetText text_;
  Import imported_;
  std::optional<std::size_t> known_model_;
  bool names_model_ = false;
  bool has_new_device_ = false;
  std::vector<std::string> selected_;  // tasks that the site has already
  std::set<std::string> written_;      // files of models
};

}  // namespace

Result<EditedSite> edit_site(site::FolderEdit& edit, const StoredSite& stored, Site site) {
  auto edited = SiteEditor(edit, stored, std::move(site)).apply();
  return edited ? edited : edit.with_final_paths(edited.error());
}

Result<bool> remove_task(site::FolderEdit& edit, const StoredSite& stored, const std::string& name) {
  return SiteEditor(edit, stored, {}).remove(name);
}

Result<std::vector<std::string>> fit_tasks(site::FolderEdit& edit, const fleet::Fleet& fleet,
                                           const fleet::FleetProfiles& profiles, const std::vector<std::string>& tasks) {
  std::vector<std::string> notes;
  const auto first = std::ranges::find_first_of(fleet.tasks, tasks, {}, &fleet::FleetTask::name);
  if (first == fleet.tasks.end()) return notes;
  const std::string file = path_in(edit.folder(), site::kFleetFile);
  TIDELINE_TRY(site::Settings settings, site::read_settings(edit.view()));
  TIDELINE_TRY(std::string original, read_file(edit.staged(file), limits::kYamlFileBytesMax));
  FleetText text(std::move(original), file);
  const auto is_chosen = [chosen = Millis(1e3 * settings.deadline_s), &settings](const fleet::FleetTask& task) {
    return !settings.is_deadline_fixed && task.deadline == chosen;
  };
  Millis deadline = first->deadline;
  // Tasks wait for each other, so all of them count.
  if (const auto all = choose_pace(fleet, profiles, Pace().rate_hz); all && all->deadline.count() > 1e3 * settings.deadline_s &&
                                                                     all->deadline < Pace().deadline &&
                                                                     std::ranges::any_of(fleet.tasks, is_chosen)) {
    for (const fleet::FleetTask& task : fleet.tasks)
      if (const auto entry = text.find("tasks", task.name); entry && is_chosen(task))
        TIDELINE_CHECK_OK(set_deadline(text, *entry, all->deadline));
    if (is_chosen(*first)) deadline = all->deadline;
    settings.deadline_s = all->deadline.count() / 1e3;
    TIDELINE_CHECK_OK(edit.write(site::kSettingsFile, site::settings_yaml(settings)));
    notes.push_back(fmt::format("these machines need a longer deadline: it is now {:g} s", settings.deadline_s));
  }
  fleet::Fleet peers = fleet;
  std::set<std::string> names;
  for (const fleet::FleetTask& task : fleet.tasks)
    if (task.model == first->model) names.insert({task.name, fleet::second_task_name(task.name)});
  std::erase_if(peers.tasks, [&](const fleet::FleetTask& task) { return !names.contains(task.name); });
  auto chosen = choose_pace(peers, profiles, first->rate_hz, deadline);
  // That has given all of them this deadline, which those with a longer one need not meet.
  std::set<std::string> relaxed;
  for (const fleet::FleetTask& task : peers.tasks)
    if (task.model == first->model && task.deadline > deadline && task.name != first->name)
      relaxed.insert({task.name, fleet::second_task_name(task.name)});
  if (!chosen && !relaxed.empty()) {
    std::erase_if(peers.tasks, [&](const fleet::FleetTask& task) { return relaxed.contains(task.name); });
    chosen = choose_pace(peers, profiles, first->rate_hz, deadline);
  }
  TIDELINE_TRY(const Pace pace, std::move(chosen));
  if (pace.rate_hz < first->rate_hz) {
    if (input_kind(fleet.models[first->model]) == InputKind::kSound) return too_much_sound(first->rate_hz, pace);
    notes.push_back(fmt::format("these machines sustain {:g} frames/s for each such source", pace.rate_hz));
    for (const fleet::FleetTask& task : peers.tasks)
      if (const auto entry = text.find("tasks", task.name); entry && !pace.is_elastic && task.rate_hz > pace.rate_hz)
        TIDELINE_CHECK_OK(set_rate(text, *entry, pace.rate_hz));
  }
  TIDELINE_CHECK_OK(edit.write(site::kFleetFile, text.text()));
  return notes;
}

}  // namespace tideline::watch
