#include "control/site/encoding_migration.h"

#include <fmt/format.h>

#include "control/site/folder.h"
#include "control/site/folder_edit.h"
#include "control/site/yaml_lists.h"
#include "core/base/encoding.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/endpoints/reading_source.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "core/yaml_edit/yaml_edit.h"

namespace tideline::site {
namespace {

// Those releases read no larger one.
constexpr Bytes kGuessedFileBytesMax = Bytes{512} << 20;

// As those releases guessed it; empty if the file needs no key.
std::string_view guessed_encoding(std::string_view bytes) {
  if (bytes.size() < 2 || !marked_encoding(bytes).empty()) return "";
  if ((bytes[0] == '\0') != (bytes[1] == '\0')) return bytes[1] == '\0' ? "utf-16le" : "utf-16be";
  // The last line may end inside a character.
  return is_utf8(bytes.substr(0, bytes.find_last_of("\r\n"))) ? "" : "latin1";
}

Result<std::vector<YamlNode>> task_nodes(const std::string& text) {
  TIDELINE_TRY(const YamlNode root, parse_yaml(text, kFleetFile));
  TIDELINE_TRY(YamlMap map, root.map());
  const YamlNode tasks = map.optional("tasks");
  return tasks.present() ? tasks.list() : std::vector<YamlNode>();
}

}  // namespace

Result<std::vector<std::string>> migrate_encodings(const std::string& folder) {
  std::vector<std::string> files;
  // What cannot be read here is reported by the command that needs it.
  auto settings = read_settings(folder);
  if (!settings || settings->states_encodings || is_running(folder)) return files;
  auto text = read_file(path_in(folder, kFleetFile), limits::kYamlFileBytesMax);
  if (!text) return files;
  const auto tasks = task_nodes(*text);
  bool has_seen_all = true;
  for (std::size_t i = 0; tasks && i < tasks->size(); ++i) {
    auto task = (*tasks)[i].map();
    if (!task) continue;
    const YamlNode frames = task->optional("frames");
    if (!frames.present() || !series::names_readings(frames)) continue;
    auto source = series::read_reading_source(frames);
    if (!source || source->kind != series::ReadingSource::Kind::kFile || !source->format.encoding.empty()) continue;
    const std::string written = yaml_string(source->target);
    series::resolve_paths(*source, folder);
    const auto bytes = read_file(source->target, kGuessedFileBytesMax);
    // It may be on a disk that is not mounted yet.
    has_seen_all = has_seen_all && (bytes || bytes.error().code != ErrorCode::kNotFound);
    const std::string encoding(bytes ? guessed_encoding(*bytes) : "");
    if (encoding.empty()) continue;
    std::vector<std::string> path{"tasks", std::to_string(i), "frames"};
    if (frames.map()) path.emplace_back("encoding");
    const std::string value = frames.map() ? encoding : fmt::format("{{file: {}, encoding: {}}}", written, encoding);
    TIDELINE_TRY(*text, edit_yaml(*text, path_in(folder, kFleetFile), path, value));
    files.push_back(source->target);
  }
  settings->states_encodings = has_seen_all;
  if (files.empty()) {
    // A site must also start on a full disk. The next command tries again.
    if (tasks && has_seen_all) (void)write_private_file(path_in(folder, kSettingsFile), settings_yaml(*settings));
    return files;
  }
  TIDELINE_TRY(const auto edit, FolderEdit::begin(folder));
  TIDELINE_CHECK_OK(edit->write(kFleetFile, *text));
  TIDELINE_CHECK_OK(edit->write(kSettingsFile, settings_yaml(*settings)));
  TIDELINE_CHECK_OK(edit->commit());
  return files;
}

}  // namespace tideline::site
