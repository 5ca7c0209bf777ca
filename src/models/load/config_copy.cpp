#include "models/load/config_copy.h"

#include <filesystem>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/yaml_edit/yaml_edit.h"
#include "models/load/configured.h"
#include "models/model/hub_layout.h"
#include "models/model/model_config.h"
#include "models/stated/alphabet.h"

namespace tideline {
namespace {

Result<std::vector<std::string>> files_named_in(std::string_view yaml, const std::string& name) {
  TIDELINE_TRY(const ModelConfig config, parse_model_config(yaml, name));
  std::vector<std::string> files{config.exit_curve, config.output ? config.output->labels_file : ""};
  for (const GateSection& gate : config.gates)
    if (const auto* filter = std::get_if<ModelGate>(&gate)) files.insert(files.end(), {filter->file, filter->config});
  return files;
}

// Edits the text, so that its comments stay. The parser says which occurrence of the name is the value.
Status rename_file(std::string& yaml, const std::string& name, std::size_t index, const std::string& renamed) {
  TIDELINE_TRY(std::vector<std::string> wanted, files_named_in(yaml, name));
  const std::string old = std::exchange(wanted[index], renamed);
  const std::string value = nlohmann::json(renamed).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  for (std::size_t at = yaml.find(old, 1); at != std::string::npos; at = yaml.find(old, at + 1)) {
    const std::size_t quotes = yaml[at - 1] == '"' || yaml[at - 1] == '\'' ? 1 : 0;
    std::string edited = std::string(yaml).replace(at - quotes, old.size() + 2 * quotes, value);
    if (const auto found = files_named_in(edited, name); found && *found == wanted) {
      yaml = std::move(edited);
      return {};
    }
  }
  return Error{ErrorCode::kUnsupported, fmt::format("copy {} by hand, and adapt the path '{}'", name, printable(old))};
}

// A derived model has its class names in its metadata, but the hub's files are the original's alone, and change with it.
Result<std::string> text_for_derived(const std::string& model, const std::string& from) {
  const HubFiles hub = read_hub_files(model);
  if (hub.names().empty()) return read_file(from, limits::kYamlFileBytesMax);
  TIDELINE_TRY(const Configured configured, configure({.model = model, .config = from}));
  const nlohmann::json alphabet = stated_alphabet(hub);
  if (!configured.output || configured.lists_labels || alphabet.empty()) return configured.text;
  return edit_yaml(configured.text, from, {"output", "labels"},
                   alphabet.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
}

}  // namespace

Status copy_config(const std::string& model, const std::string& from, const std::string& to) {
  namespace fs = std::filesystem;
  TIDELINE_TRY(const std::string original, text_for_derived(model, from));
  std::string yaml = without_variants(original);
  TIDELINE_TRY(const std::vector<std::string> files, files_named_in(yaml, from));
  std::error_code ignored;
  const fs::path back =
      fs::proximate(fs::absolute(from, ignored).parent_path(), fs::absolute(to, ignored).parent_path(), ignored);
  for (std::size_t i = 0; i < files.size() && back != "."; ++i)
    if (!files[i].empty() && !files[i].starts_with('/') && !files[i].starts_with(kHubPrefix))
      TIDELINE_CHECK_OK(rename_file(yaml, from, i, (back / files[i]).string()));
  if (!fs::exists(fs::symlink_status(to, ignored))) return write_file_atomic(to, yaml);
  if (const auto present = read_file(to, limits::kYamlFileBytesMax); present && *present == yaml) return {};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("{} exists with other settings, which commands will use; check them", printable(to, 400))};
}

}  // namespace tideline
