#include "control/watch/site_import.h"

#include <algorithm>
#include <fstream>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "core/base/hash.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/series/kept_readings.h"
#include "models/load/config_lookup.h"
#include "models/model/data_files.h"
#include "models/model/hub_layout.h"
#include "models/model/hub_origin.h"
#include "models/private_model/private_files.h"

namespace tideline::watch {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kCopyBytes = 1 << 20;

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

}  // namespace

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

std::string file_fingerprint(const std::string& path) {
  Sha256Stream hash;
  std::string piece(kCopyBytes, '\0');
  for (std::ifstream file(path, std::ios::binary); file;) {
    file.read(piece.data(), static_cast<std::streamsize>(piece.size()));
    hash.update(std::string_view(piece).substr(0, static_cast<std::size_t>(file.gcount())));
  }
  return hash.finish().hex().substr(0, kFingerprintDigits);
}

bool Import::make_relative(std::string& path) const {
  if (!path.starts_with('/')) return true;
  std::error_code ignored;
  const fs::path real = fs::weakly_canonical(fs::path(path).parent_path(), ignored) / fs::path(path).filename();
  const fs::path relative = real.lexically_relative(fs::weakly_canonical(fs::absolute(folder, ignored), ignored));
  if (relative.empty() || *relative.begin() == "..") return false;
  path = relative.string();
  return true;
}

void Import::refer_to(std::string& path) {
  const std::string note = printable(path, 400) + " is outside the site, and does not move with it";
  if (!make_relative(path) && std::ranges::count(notes, note) == 0) notes.push_back(note);
}

void Import::copy_secret(std::string& path) {
  if (make_relative(path)) return;
  const std::string name = fmt::format("{}/{}-{}", kSecretsFolder, fingerprint(path), fs::path(path).filename().string());
  copies[name] = std::exchange(path, name);
}

Status Import::copy_model(const fs::path& file, const fs::path& name) {
  copies[name.string()] = file.string();
  if (peek_private_file(file.string())) return {};
  TIDELINE_TRY(const std::vector<DataFile> weights, data_files(file.string()));
  for (const DataFile& each : weights) copies[(name.parent_path() / each.name).lexically_normal().string()] = each.path;
  for (const char* stated : kHubStatingFiles)
    if (std::error_code ignored; fs::exists(hub_config_folder(file) / stated, ignored))
      copies[(hub_config_folder(name) / stated).string()] = (hub_config_folder(file) / stated).string();
  if (read_hub_origin(file.string())) copies[hub_origin_file(name.string())] = hub_origin_file(file.string());
  const fs::path leakage = fs::path(file).replace_extension(".leakage.json");
  if (std::error_code ignored; fs::exists(leakage, ignored))
    copies[fs::path(name).replace_extension(".leakage.json").string()] = leakage.string();
  const fs::path readings = fs::path(file).replace_extension(series::kKeptReadingsExtension);
  if (std::error_code ignored; fs::exists(readings, ignored)) {
    copies[fs::path(name).replace_extension(series::kKeptReadingsExtension).string()] = readings.string();
    if (!site::has(folder, series::kKeptQuotaFile)) files[series::kKeptQuotaFile] = "256MB\n";
  }
  return {};
}

Status Import::copy_config(const fs::path& file, const fs::path& name, bool is_nested) {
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

Status Import::take_model(std::string& model, std::string& config, const fs::path& into) {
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

Status Import::take(Site& site, const std::string& into, const std::string& second_into) {
  files = site.files;
  TIDELINE_CHECK_OK(take_model(site.model, site.config, into));
  TaskSpec::Second& then = site.task.then;
  if (then.config.empty() && then.model.starts_with('/')) {
    TIDELINE_CHECK_OK(find_config(then.model).noise);
    then.config = input_config_beside(then.model);
  }
  TIDELINE_CHECK_OK(take_model(then.model, then.config, second_into));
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
  for (auto& [name, original] : copies)
    if (site.handed_files.contains(original)) original = site.handed_files.at(original);
  return {};
}

site::Texts Import::origins() const {
  site::Texts all;
  for (const auto& [name, original] : copies)
    if (name.starts_with("models/")) all[name] = file_fingerprint(original);
  for (const auto& [name, content] : files)
    if (name.starts_with("models/")) all[name] = fingerprint(content);
  return all;
}

}  // namespace tideline::watch
