#include "control/watch/site_store.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <set>

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/sendfile.h>
#include <unistd.h>

#include "control/site/yaml_lists.h"
#include "core/base/hash.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/descriptor.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "models/load/config_lookup.h"
#include "models/model/data_files.h"
#include "models/private_model/private_files.h"
#include "planning/choose/tiled_choice.h"
#include "planning/fleet/fleet_loader.h"
#include "planning/plan/tiling.h"
#include "runtime/sinks/site_id.h"

namespace tideline::watch {
namespace {

namespace fs = std::filesystem;
using site::path_in;

constexpr std::size_t kCopyBytes = 1 << 20;

Error already_exists(const std::string& path) {
  return {ErrorCode::kInvalidArgument,
          fmt::format("{} already exists: save to another folder, or remove it", printable(path, 400))};
}

// Private: the path of a webhook or a camera may be a token, and the history shows what the cameras see.
Status make_parents(const std::string& folder, const std::string& name) {
  std::error_code ignored;
  const bool is_new = !fs::exists(folder, ignored);
  TIDELINE_CHECK_OK(make_folders(fs::path(path_in(folder, name)).parent_path().string()));
  if (is_new) fs::permissions(folder, fs::perms::owner_all, ignored);
  return {};
}

Status put_file(const std::string& folder, const std::string& name, const std::string& content) {
  TIDELINE_CHECK_OK(make_parents(folder, name));
  return write_private_file(path_in(folder, name), content);
}

// Like put_file(), without holding a model in memory.
Status put_copy(const std::string& folder, const std::string& name, const std::string& original) {
  TIDELINE_CHECK_OK(make_parents(folder, name));
  const std::string path = path_in(folder, name), partial = path + ".partial";
  const Descriptor to(::open(partial.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600));
  const Descriptor from(::open(original.c_str(), O_RDONLY | O_CLOEXEC));
  ssize_t sent = from && to ? 1 : -1;
  while (sent > 0) sent = ::sendfile(to.get(), from.get(), nullptr, kCopyBytes);
  if (sent == 0 && ::fsync(to.get()) == 0 && ::rename(partial.c_str(), path.c_str()) == 0) return {};
  Error error{ErrorCode::kInvalidArgument,
              fmt::format("cannot copy {} to {}: {}", printable(original, 400), printable(path, 400), std::strerror(errno))};
  ::unlink(partial.c_str());
  return error;
}

std::string file_fingerprint(const std::string& path) {
  Sha256Stream hash;
  std::string piece(kCopyBytes, '\0');
  for (std::ifstream file(path, std::ios::binary); file;) {
    file.read(piece.data(), static_cast<std::streamsize>(piece.size()));
    hash.update(std::string_view(piece).substr(0, static_cast<std::size_t>(file.gcount())));
  }
  return hash.finish().hex().substr(0, kFingerprintDigits);
}

// The values in a model.yaml that may name files.
void find_file_names(const YamlNode& node, std::set<std::string>& names) {
  if (const auto list = node.list())
    for (const YamlNode& item : *list) find_file_names(item, names);
  const auto map = node.map();
  if (!map) return;
  for (const auto& [key, value] : map->entries()) {
    const auto text = value.text();
    if (!text) find_file_names(value, names);
    if (text && (key == "labels" || key == "exit_curve" || key == "model" || key == "filter" || key == "config"))
      names.insert(*text);
  }
}

// Only where `from` is a whole value, not a part of a longer path. Returns whether there was one.
bool replace_scalar(std::string& yaml, const std::string& from, const std::string& to) {
  bool is_found = false;
  for (auto at = yaml.find(from, 1); at != std::string::npos; at = yaml.find(from, at + 1)) {
    const char before = yaml[at - 1];
    const std::size_t end = at + from.size();
    const bool is_quoted = (before == '"' || before == '\'') && yaml[end] == before;
    const bool is_plain =
        (before == ' ' || before == '\t') && yaml.find_first_not_of(" \t", end) == yaml.find_first_of(",}#\r\n", end);
    if (!is_quoted && !is_plain) continue;
    yaml.replace(at, from.size(), to);
    is_found = true;
  }
  return is_found;
}

// Turns the absolute paths of a Site into those of its folder, and collects what has to be copied for that.
struct Import {
  std::string folder;
  site::Texts copies = {};
  Files files = {};
  std::vector<std::string> notes = {};

  // False, without a change, for a path outside the folder.
  bool make_relative(std::string& path) const {
    if (!path.starts_with('/')) return true;
    std::error_code ignored;
    const fs::path real = fs::weakly_canonical(fs::path(path).parent_path(), ignored) / fs::path(path).filename();
    const fs::path relative = real.lexically_relative(fs::weakly_canonical(fs::absolute(folder, ignored), ignored));
    if (relative.empty() || *relative.begin() == "..") return false;
    path = relative.string();
    return true;
  }

  void refer_to(std::string& path) {
    const std::string note = printable(path, 400) + " is outside the site, and does not move with it";
    if (!make_relative(path) && std::ranges::count(notes, note) == 0) notes.push_back(note);
  }

  void copy_secret(std::string& path) {
    if (make_relative(path)) return;
    const std::string name = fmt::format("{}/{}-{}", kSecretsFolder, fingerprint(path), fs::path(path).filename().string());
    copies[name] = std::exchange(path, name);
  }

  Status copy_model(const fs::path& file, const fs::path& name) {
    copies[name.string()] = file.string();
    if (peek_private_file(file.string())) return {};
    TIDELINE_TRY(const std::vector<DataFile> weights, data_files(file.string()));
    for (const DataFile& each : weights) copies[(name.parent_path() / each.name).lexically_normal().string()] = each.path;
    const fs::path leakage = fs::path(file).replace_extension(".leakage.json");
    if (std::error_code ignored; fs::exists(leakage, ignored))
      copies[fs::path(name).replace_extension(".leakage.json").string()] = leakage.string();
    return {};
  }

  Status copy_config(const fs::path& file, const fs::path& name, bool is_nested = false) {
    TIDELINE_TRY(std::string text, read_file(file.string(), limits::kYamlFileBytesMax));
    TIDELINE_TRY(const YamlNode root, parse_yaml(text, file.string()));
    std::set<std::string> named;
    find_file_names(root, named);
    for (const std::string& written : named) {
      const fs::path original = file.parent_path() / written;
      if (std::error_code ignored; !fs::is_regular_file(original, ignored)) continue;
      std::string relative = fs::path(written).lexically_normal().string();
      if (relative.starts_with('/') || relative.starts_with("../")) {
        relative = fmt::format("{}/{}", fingerprint(written), original.filename().string());
        if (!replace_scalar(text, written, relative) && !written.starts_with('/'))
          return Error{ErrorCode::kInvalidArgument,
                       fmt::format("{}: write '{}' on one line and without escapes, so that the site can copy it",
                                   printable(file.string(), 400), printable(written, 400))};
      }
      const fs::path copy = name.parent_path() / relative;
      if (original.extension() == ".onnx") {
        TIDELINE_CHECK_OK(copy_model(original, copy));
        // A filter uses it without naming it.
        if (const fs::path own = input_config_beside(original.string()); !own.empty() && !is_nested)
          TIDELINE_CHECK_OK(copy_config(own, copy.parent_path() / own.filename(), true));
      } else if (is_nested || original.extension() != ".yaml" || !copy_config(original, copy, true)) {
        copies[copy.string()] = original.string();
      }
    }
    files[name.string()] = text;
    return {};
  }

  Status take_model(std::string& model, std::string& config, const fs::path& into) {
    if (const fs::path file = model; !make_relative(model)) {
      model = (into / file.filename()).string();
      TIDELINE_CHECK_OK(copy_model(file, model));
    }
    if (const fs::path file = config; !make_relative(config)) {
      config = (into / file.filename()).string();
      TIDELINE_CHECK_OK(copy_config(file, config));
    }
    return {};
  }

  Status take(Site& site) {
    files = site.files;
    TIDELINE_CHECK_OK(take_model(site.model, site.config, "models"));
    TaskSpec::Second& then = site.task.then;
    if (then.config.empty() && then.model.starts_with('/')) {
      TIDELINE_CHECK_OK(find_config(then.model).noise);
      then.config = input_config_beside(then.model);
    }
    TIDELINE_CHECK_OK(take_model(then.model, then.config, "models/second"));
    if (std::string& file = site.task.choice.question.limits.leakage_file; !make_relative(file)) {
      const std::string name = "models/leakage/" + fs::path(file).filename().string();
      copies[name] = std::exchange(file, name);
    }
    refer_to(site.task.cluster);
    for (Source& source : site.sources) {
      if (!source.address.starts_with("/dev/")) refer_to(source.address);
      for (auto& [key, path] : source.paths) key == "file" ? refer_to(path) : copy_secret(path);
    }
    for (answers::AnswerSink& sink : site.sinks) {
      refer_to(sink.target);
      for (std::string* path : {&sink.password_file, &sink.token_file, &sink.ca_file, &sink.certificate_file, &sink.key_file})
        copy_secret(*path);
    }
    return {};
  }
};

site::Settings settings_of(const Site& site) {
  return {.own_node = site.task.cluster.empty() ? site.node : "",
          .max_rate_hz = site.max_rate_hz,
          .rate_hz = site.pace.rate_hz,
          .deadline_s = site.pace.deadline.count() / 1e3,
          .is_deadline_fixed = site.fixed_deadline.has_value()};
}

Files with_site_files(Files files, const Site& site, const site::Settings& settings) {
  if (site.task.cluster.empty()) files[site::kClusterFile] = cluster_yaml(site, site::kOwnNodeAddress);
  files[site::kFleetFile] = fleet_yaml(site);
  files[site::kSettingsFile] = site::settings_yaml(settings);
  return files;
}

site::Texts secret_values(const Site& site) {
  site::Texts values;
  for (const Secret& secret : site.secrets) values[secret.variable] = secret.value;
  return values;
}

site::Texts origins_of(Site site, const Import& imported) {
  site.pace = {};
  site::Texts origins;
  if (!site.model.empty()) origins["model"] = site.model_name;
  for (const Source& source : site.sources)
    origins["task " + source.task] = fingerprint(task_yaml(site, source, site.sources.size() > 1));
  for (const answers::AnswerSink& sink : site.sinks) origins["sink " + fingerprint(sink_yaml(sink))] = "added";
  // A hash of a password could be guessed from.
  for (const auto& [name, original] : imported.copies)
    if (name.starts_with("models/")) origins[name] = file_fingerprint(original);
  for (const auto& [name, content] : imported.files)
    if (name.starts_with("models/")) origins[name] = fingerprint(content);
  return origins;
}

Error differs(const std::string& folder, std::string_view what, std::string_view otherwise) {
  return {ErrorCode::kInvalidArgument,
          fmt::format("the site in {} has {}: edit its files, or {}", printable(folder, 400), what, otherwise)};
}

Status check_same_setup(const std::string& folder, const Site& site, const fleet::Fleet& fleet, const site::Settings& settings) {
  const auto is_used = [&](const std::string& name, std::string fleet::FleetModel::*member) {
    return name.empty() || std::ranges::any_of(fleet.models, [&](const fleet::FleetModel& model) {
             return model.*member == name || fs::path(model.*member) == fs::path(folder) / name;
           });
  };
  const auto first = settings.origins.find("model");
  if ((!site.model.empty() && first != settings.origins.end() && first->second != site.model_name) ||
      !is_used(site.model, &fleet::FleetModel::file) || !is_used(site.task.then.model, &fleet::FleetModel::file))
    return differs(folder, "another model", "name another --site");
  if (!is_used(site.config, &fleet::FleetModel::config) || !is_used(site.task.then.config, &fleet::FleetModel::config))
    return differs(folder, "another model.yaml", "leave out the model and --config");
  if (!site.task.cluster.empty() && fs::path(fleet.cluster_file) != fs::path(folder) / site.task.cluster)
    return differs(folder, "another cluster", "leave out --cluster");
  if (!site.device.empty() && fleet.cluster.nodes[node_index(fleet.cluster, site.node)].device != site.device)
    return differs(folder, "another device", "leave out --device");
  TIDELINE_TRY(const site::Texts stored, site::read_secrets(folder));
  for (const Secret& secret : site.secrets)
    if (const auto found = stored.find(secret.variable);
        found != stored.end() && found->second != secret.value && secret.variable.find("_PASSWORD") == std::string::npos)
      return differs(folder, fmt::format("another {} in {}", secret.variable, site::kSecretsFile),
                     "write a new source as NAME=SOURCE");
  return {};
}

Pace stored_pace(const site::Settings& settings) {
  return {.rate_hz = settings.rate_hz, .deadline = Millis(1e3 * settings.deadline_s)};
}

// The supervisor raises the rate as far as it fits.
Status set_pace_limits(const Site& site, site::Settings& settings, std::string& fleet_text) {
  const site::Settings before = settings;
  if (site.max_rate_hz > 0) settings.rate_hz = std::min(settings.rate_hz, settings.max_rate_hz = site.max_rate_hz);
  if (site.fixed_deadline) {
    settings.deadline_s = site.fixed_deadline->count() / 1e3;
    settings.is_deadline_fixed = true;
  }
  if (settings == before) return {};
  auto changed = with_pace(fleet_text, stored_pace(before), stored_pace(settings));
  if (!changed)
    return Error{ErrorCode::kInvalidArgument,
                 "the site's rates have been edited: set them in its fleet.yaml, not with --rate or --deadline"};
  fleet_text = std::move(*changed);
  return {};
}

// Those whose original has changed since it was last copied.
Status update_files(const std::string& folder, Import& imported, const site::Texts& before, const site::Texts& now) {
  const auto is_current = [&](const std::string& name) {
    return before.contains(name) && before.at(name) == now.at(name) && site::has(folder, name);
  };
  for (const auto& [name, original] : imported.copies) {
    if (is_current(name)) continue;
    TIDELINE_CHECK_OK(put_copy(folder, name, original));
    if (now.contains(name)) imported.notes.push_back("updated " + printable(path_in(folder, name), 400));
  }
  for (const auto& [name, content] : imported.files) {
    if (is_current(name)) continue;
    const std::string path = path_in(folder, name);
    const bool is_edited = before.contains(name) && site::has(folder, name) && before.at(name) != file_fingerprint(path);
    if (is_edited) TIDELINE_CHECK_OK(put_copy(folder, name + ".previous", path));
    TIDELINE_CHECK_OK(put_file(folder, name, content));
    if (now.contains(name))
      imported.notes.push_back("updated " + printable(path, 400) +
                               (is_edited ? "; your edited version now ends in .previous" : ""));
  }
  return {};
}

// A model uses some files beside it without naming them, so their copies must go when the originals have.
Status retire_companions(const std::string& folder, const fleet::Fleet& fleet, Import& imported, site::Texts& origins) {
  for (const auto& [model, original] : imported.copies) {
    if (!model.ends_with(".onnx")) continue;
    for (const char* extension : {".yaml", ".leakage.json"}) {
      const std::string name = fs::path(model).replace_extension(extension).string(), path = path_in(folder, name);
      std::error_code error;
      const auto names_it = [&](const fleet::FleetModel& each) { return fs::equivalent(each.config, path, error); };
      if (imported.copies.contains(name) || imported.files.contains(name) || std::ranges::any_of(fleet.models, names_it))
        continue;
      if (origins.erase(name) == 0 || !site::has(folder, name)) continue;
      fs::rename(path, path + ".previous", error);
      if (error)
        return Error{ErrorCode::kInvalidArgument, fmt::format("cannot rename {}: {}", printable(path, 400), error.message())};
      imported.notes.push_back(printable(path, 400) + " has lost its original, and now ends in .previous");
    }
  }
  return {};
}

// Whether it was first given alone or with other sources.
bool is_same_task(Site site, const Source& source, const std::string& origin) {
  site.pace = {};
  return origin == fingerprint(task_yaml(site, source, false)) || origin == fingerprint(task_yaml(site, source, true));
}

// Forced tiles reserve the node at which all sources enter, so new sources fit only if all tasks there steal work.
Status share_source_node(const std::string& folder, const Site& site, const fleet::Fleet& fleet, std::string& fleet_text) {
  const std::size_t node = node_index(fleet.cluster, site.node);
  const bool is_grid = parse_tile_grid(site.task.choice.tiles).has_value();
  const bool is_forced = is_grid || tiling_named(site.task.choice.tiles);
  for (const fleet::FleetTask& task : fleet.tasks) {
    if (task.sources.front().node != node || task.node.value_or(node) != node ||
        task.frames.kind == fleet::FrameOrigin::Kind::kCrops)
      continue;
    if ((!is_forced && !task.forced_tiling) || (is_grid && task.stealing)) continue;
    const std::string head = fmt::format("\n  - name: {}\n", site::yaml_string(task.name));
    const std::size_t at = fleet_text.find(head);
    if (!is_grid || !task.forced_tiling || !parse_tile_grid(fleet::tiles_word(*task.forced_tiling)) || at == std::string::npos)
      return differs(
          folder,
          fmt::format("the task '{}', and tiles share a node only if all its tasks have a grid and `work_stealing`", task.name),
          "give every source a grid, such as --tiles 2x2");
    fleet_text.insert(at + head.size(), kStealingLine);
  }
  return {};
}

}  // namespace

Status check_unused(const std::string& folder, const Site& site) {
  std::error_code ignored;
  if (fs::exists(folder, ignored) && !fs::is_directory(folder, ignored)) return already_exists(folder);
  for (const std::string_view name : {site::kFleetFile, site::kClusterFile, site::kSettingsFile, kSampleFile, kConfigFile})
    if ((name != kConfigFile || site.config.empty()) && site::has(folder, name)) return already_exists(path_in(folder, name));
  return {};
}

Status write_new_files(const std::string& folder, const Files& files, const site::Texts& copies) {
  std::vector<std::string> created;
  for (const Files* group : {&copies, &files})
    for (const auto& [name, value] : *group) {
      if (std::error_code ignored;
          fs::is_regular_file(path_in(folder, name), ignored) &&
          file_fingerprint(path_in(folder, name)) == (group == &copies ? file_fingerprint(value) : fingerprint(value)))
        continue;
      Status written = site::has(folder, name) ? Status(already_exists(path_in(folder, name)))
                                               : (group == &copies ? put_copy : put_file)(folder, name, value);
      if (!written) {
        for (const std::string& path : created) ::unlink(path.c_str());
        return written;
      }
      created.push_back(path_in(folder, name));
    }
  return {};
}

Status write_draft(const std::string& folder, const Site& site) {
  for (const auto& [name, content] : with_site_files(site.files, site, settings_of(site)))
    TIDELINE_CHECK_OK(put_file(folder, name, content));
  return {};
}

Result<std::vector<std::string>> create_site(const std::string& folder, Site site) {
  site::Settings settings = settings_of(site);
  Import imported{folder};
  TIDELINE_CHECK_OK(imported.take(site));
  settings.origins = origins_of(site, imported);
  if (!site.secrets.empty()) imported.files[site::kSecretsFile] = site::with_secrets("", secret_values(site));
  if (!site::has(folder, answers::kSiteIdFile)) imported.files[answers::kSiteIdFile] = answers::new_site_id_file(folder);
  TIDELINE_CHECK_OK(write_new_files(folder, with_site_files(imported.files, site, settings), imported.copies));
  if (imported.files.contains(site.config))
    imported.notes.push_back(
        fmt::format("the site runs a copy of the model, with the settings in {}; after a change of the "
                    "original, repeat this command",
                    printable(path_in(folder, site.config), 400)));
  return imported.notes;
}

Result<std::vector<std::string>> extend_site(const std::string& folder, Site site, const std::function<Status()>& verify) {
  const std::string file = path_in(folder, site::kFleetFile);
  TIDELINE_TRY(const site::Settings before, site::read_settings(folder));
  TIDELINE_TRY(const fleet::Fleet fleet, fleet::load_fleet(file));
  TIDELINE_TRY(const std::string original, read_file(file, limits::kYamlFileBytesMax));
  site::Settings settings = before;
  Import imported{folder};
  TIDELINE_CHECK_OK(imported.take(site));
  site.node = fleet.cluster.nodes[static_cast<std::size_t>(fleet.cluster.source)].name;
  site.pace = {.rate_hz = fleet.tasks.front().rate_hz, .deadline = fleet.tasks.front().deadline};
  TIDELINE_CHECK_OK(check_same_setup(folder, site, fleet, before));
  settings.origins = origins_of(site, imported);

  std::string text = original;
  for (const Source& source : site.sources) {
    const std::string key = "task " + source.task;
    if (std::ranges::count(fleet.tasks, source.task, &fleet::FleetTask::name) == 0) {
      TIDELINE_TRY(text, site::append_entry(text, "tasks", task_yaml(site, source, true)));
      imported.notes.push_back(fmt::format("added task {}, which reads {}", source.task, source.shown));
    } else if (!before.origins.contains(key) || !is_same_task(site, source, before.origins.at(key))) {
      return differs(folder, fmt::format("a task '{}' with another source or other options", source.task),
                     "write a new source as NAME=SOURCE");
    }
  }
  if (text != original) TIDELINE_CHECK_OK(share_source_node(folder, site, fleet, text));
  for (answers::AnswerSink sink : site.sinks) {
    const std::string entry = sink_yaml(sink);
    answers::resolve_paths(sink, fleet.folder);
    const bool is_known = before.origins.contains("sink " + fingerprint(entry));
    const auto is_same = [&](const answers::AnswerSink& other) { return is_known ? other.target == sink.target : other == sink; };
    if (std::ranges::any_of(fleet.answers, is_same)) continue;
    TIDELINE_TRY(text, site::append_entry(text, "events", fmt::format("  - {}\n", entry)));
    imported.notes.push_back("added the sink " + answers::shown(sink));
  }
  TIDELINE_CHECK_OK(set_pace_limits(site, settings, text));
  if (text != original) TIDELINE_CHECK_OK(fleet::check_fleet_text(text, file, fleet.cluster));
  TIDELINE_CHECK_OK(verify());

  TIDELINE_CHECK_OK(update_files(folder, imported, before.origins, settings.origins));
  if (!site.secrets.empty()) {
    const auto stored = read_file(path_in(folder, site::kSecretsFile), limits::kYamlFileBytesMax);
    const std::string secrets = site::with_secrets(stored ? *stored : "", secret_values(site));
    if (!stored || *stored != secrets) TIDELINE_CHECK_OK(put_file(folder, site::kSecretsFile, secrets));
  }
  settings.origins.insert(before.origins.begin(), before.origins.end());
  TIDELINE_CHECK_OK(retire_companions(folder, fleet, imported, settings.origins));
  if (settings != before) TIDELINE_CHECK_OK(put_file(folder, site::kSettingsFile, site::settings_yaml(settings)));
  if (text != original) TIDELINE_CHECK_OK(put_file(folder, site::kFleetFile, text));
  return imported.notes;
}

Result<std::vector<std::string>> store_dashboard(const std::string& folder, site::Texts options) {
  TIDELINE_TRY(site::Settings settings, site::read_settings(folder));
  Import imported{folder};
  // Not copied: a renewed certificate or a removed login must take effect.
  for (auto& [flag, value] : options) imported.refer_to(value);
  options.insert(settings.dashboard.begin(), settings.dashboard.end());
  if (std::exchange(settings.dashboard, options) != options)
    TIDELINE_CHECK_OK(put_file(folder, site::kSettingsFile, site::settings_yaml(settings)));
  return imported.notes;
}

Result<bool> store_pace(const std::string& folder, const Pace& pace) {
  TIDELINE_TRY(site::Settings settings, site::read_settings(folder));
  TIDELINE_TRY(const std::string text, read_file(path_in(folder, site::kFleetFile), limits::kYamlFileBytesMax));
  const auto changed = with_pace(text, stored_pace(settings), pace);
  if (!changed) return false;
  settings.rate_hz = pace.rate_hz;
  settings.deadline_s = pace.deadline.count() / 1e3;
  TIDELINE_CHECK_OK(put_file(folder, site::kFleetFile, *changed));
  TIDELINE_CHECK_OK(put_file(folder, site::kSettingsFile, site::settings_yaml(settings)));
  return true;
}

}  // namespace tideline::watch
