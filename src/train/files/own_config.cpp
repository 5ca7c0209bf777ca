#include "train/files/own_config.h"

#include <algorithm>
#include <filesystem>
#include <set>

#include <fmt/ranges.h>

#include "core/base/first_release.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "models/load/config_lookup.h"
#include "models/load/configured.h"

namespace tideline::train {
namespace {

// Stands in the classes for a label without data that cannot be a class itself.
std::string placeholder(std::size_t output) { return fmt::format("#{}", output); }

Status read_settings(const std::string& model, OwnConfig& own) {
  TIDELINE_TRY(const std::string text, read_file(own.file, limits::kYamlFileBytesMax));
  TIDELINE_TRY(own.yaml, parse_first_yaml(text, own.file));
  TIDELINE_TRY(const Configured configured, configure({.model = model, .config = own.file}));
  // The result lies elsewhere, without the files that state its settings.
  TIDELINE_TRY(own.yaml, parse_first_yaml(configured.text, own.file));
  TIDELINE_TRY(own.settings, parse_model_config(configured.text, own.file));
  if (configured.output) own.labels = configured.output->labels;
  return {};
}

}  // namespace

Result<OwnConfig> read_own_config(const std::string& model, const Note& note) {
  OwnConfig own{.file = find_config(model).file};
  if (std::filesystem::path path(model); own.file.empty() && path.filename() == "trained.onnx")
    own.file = find_config(path.replace_filename("model.onnx").string()).file;
  if (own.file.empty()) return own;
  const Status read = read_settings(model, own);
  if (read) return own;
  if (value_at(own.yaml, "optimiser").present()) return OwnConfig();
  if (configures_noise(own.file)) return read.error();
  note(fmt::format("{} is not used: {}", printable(own.file, 400), read.error().message));
  return OwnConfig();
}

std::vector<std::string> classes_in_model_order(const std::vector<std::string>& found, const std::vector<std::string>& labels) {
  std::set<std::string> unplaced(found.begin(), found.end()), taken = unplaced;
  std::vector<std::string> classes(labels.size());
  for (std::size_t i = 0; i < labels.size(); ++i)
    if (unplaced.erase(labels[i]) > 0) classes[i] = labels[i];
  if (unplaced.size() == found.size() || found.size() > labels.size()) return found;
  // A checkpoint holds the classes in its job, each on an indented line.
  std::size_t room = limits::kTrainJobBytesMax / 4;
  for (std::size_t i = 0; i < labels.size(); ++i) {
    if (!classes[i].empty()) continue;
    const std::string& label = labels[i];
    const bool names_folder = !label.empty() && label.size() <= std::min<std::size_t>(room, 255) &&
                              label.find('/') == std::string::npos && is_utf8(label);
    if (!unplaced.empty()) {
      classes[i] = unplaced.extract(unplaced.begin()).value();
    } else if (names_folder && taken.insert(label).second) {
      classes[i] = label;
      room -= label.size();
    } else {
      classes[i] = placeholder(i);
    }
  }
  return classes;
}

std::vector<std::string> labels_of_classes(std::vector<std::string> classes, const std::vector<std::string>& labels,
                                           std::size_t width) {
  if (classes.empty()) return labels;
  const bool has_model_order = classes.size() == labels.size() && std::ranges::find_first_of(classes, labels) != classes.end();
  for (std::size_t i = 0; has_model_order && i < classes.size(); ++i)
    if (classes[i] == placeholder(i)) classes[i] = labels[i];
  while (classes.size() < width) classes.push_back(fmt::format("unused-{}", classes.size()));
  return classes;
}

YamlNode value_at(const YamlNode& map, std::string_view key) {
  if (!map.present()) return map;
  auto keys = map.map();
  return keys ? keys->optional(key) : YamlNode(nullptr, "");
}

}  // namespace tideline::train
