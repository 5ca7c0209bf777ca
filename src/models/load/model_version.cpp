#include "models/load/model_version.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/first_release.h"
#include "core/base/limits.h"
#include "core/platform/file_stamp.h"
#include "core/platform/files.h"
#include "core/yaml_edit/yaml_edit.h"
#include "models/hub/reference.h"
#include "models/load/config_lookup.h"
#include "models/load/configured.h"
#include "models/model/data_files.h"
#include "models/model/hub_layout.h"

namespace tideline {
namespace {

constexpr std::size_t kVersionDigits = 12;

using FileList = std::vector<std::string>;

void add_weight_files(const std::filesystem::path& model, FileList& files) {
  files.push_back(model);
  if (const auto names = data_file_names(model))
    for (const std::string& name : *names) files.push_back(model.parent_path() / name);
}

std::optional<ModelConfig> readable_config(const std::string& path) {
  std::error_code ignored;
  // A pipe can be read only once.
  if (!std::filesystem::is_regular_file(path, ignored)) return std::nullopt;
  const auto text = read_file(path, limits::kYamlFileBytesMax);
  auto config = text ? parse_model_config(*text, path) : text.error();
  return config ? std::optional(std::move(*config)) : std::nullopt;
}

void add_own_files(const std::string& model, const std::string& config, const std::optional<ModelConfig>& settings,
                   FileList& files) {
  add_weight_files(model, files);
  for (const char* name : kHubStatingFiles) files.push_back(hub_config_folder(model) / name);
  if (!config.empty()) files.push_back(config);
  if (settings && settings->output && !settings->output->labels_file.empty())
    files.push_back(std::filesystem::path(config).parent_path() / settings->output->labels_file);
}

// The other models and measurements that a model.yaml names.
FileList companion_files(const std::string& config, const std::optional<ModelConfig>& settings) {
  FileList files;
  if (!settings) return files;
  const std::filesystem::path folder = std::filesystem::path(config).parent_path();
  if (!settings->exit_curve.empty()) files.push_back(folder / settings->exit_curve);
  for (const VariantSection& variant : settings->variants) add_weight_files(folder / variant.model, files);
  for (const GateSection& gate : settings->gates) {
    const auto* const filter = std::get_if<ModelGate>(&gate);
    if (filter == nullptr) continue;
    const std::string model = folder / filter->file;
    const std::string own = filter->config.empty() ? input_config_beside(model) : (folder / filter->config).string();
    // The hub's cache never changes a file.
    if (!hub::is_reference(filter->file))
      add_own_files(model, own, readable_config(own), files);
    else if (!filter->config.empty())
      files.push_back(own);
  }
  return files;
}

std::string hash_of_names(const std::vector<std::string>& names) {
  return names.empty() ? "" : sha256(fmt::format("{}", fmt::join(names, "\n"))).hex().substr(0, kVersionDigits);
}

std::string content_hash(const std::string& path) {
  const auto file = ByteSource::open(path, limits::kSegmentBytesMax);
  const auto hash = file ? file->hash() : file.error();
  return hash ? hash->hex() : "";
}

}  // namespace

std::vector<std::string> files_of_model(const std::string& model, const std::string& config) {
  const std::optional<ModelConfig> settings = readable_config(config);
  FileList files;
  add_own_files(model, config, settings, files);
  files.push_back(std::filesystem::path(model).replace_extension(".leakage.json"));
  for (std::string& file : companion_files(config, settings))
    if (std::ranges::count(files, file) == 0) files.push_back(std::move(file));
  return files;
}

std::string stamp_of_files(const std::vector<std::string>& files) {
  std::string stamp;
  for (const std::string& file : files) stamp += file_stamp(file) + '\n';
  return stamp;
}

ModelVersion version_of(const ModelArguments& arguments, const Configured& configured, const Sha256& weights,
                        const ClassNames& names) {
  ModelVersion version{.weights = weights,
                       .listed = hash_of_names(names.listed),
                       .stated = hash_of_names(names.stated),
                       .is_confirmed = names.is_confirmed};
  std::string all = fmt::format("{}\n{}\n", weights.hex(), hash_of_names(names.labels));
  if (const auto settings = parse_first_yaml(configured.text, "model.yaml")) all += flow_yaml(*settings);
  // A variant is a part of its full model's version.
  if (std::error_code ignored; arguments.variant.empty() && std::filesystem::is_regular_file(arguments.model, ignored)) {
    version.files = files_of_model(arguments.model, arguments.config);
    for (const std::string& file : companion_files(arguments.config, readable_config(arguments.config)))
      all += content_hash(file);
  }
  version.hash = sha256(all).hex().substr(0, kVersionDigits);
  return version;
}

Status check_successor(const ModelVersion& previous, const ModelVersion& next) {
  if (next.is_confirmed || next.listed.empty() || next.listed != previous.listed || next.stated.empty() ||
      next.stated == previous.stated)
    return {};
  return Error{
      ErrorCode::kInvalidArgument,
      fmt::format("the model's files name other classes than before, but the `labels` of its model.yaml are the same: {}",
                  stale_labels_advice(next.weights))};
}

bool may_lack_other_half(const ModelVersion& previous, const ModelVersion& next) {
  if (next.is_confirmed || next.listed.empty() || previous.listed.empty()) return false;
  return next.weights == previous.weights ? next.listed != previous.listed
                                          : next.listed == previous.listed && next.stated.empty();
}

}  // namespace tideline
