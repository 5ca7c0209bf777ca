#include "models/load/measured_weights.h"

#include <filesystem>

#include <fmt/format.h>

#include "core/base/first_release.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/base/yaml.h"
#include "core/platform/files.h"
#include "core/yaml_edit/yaml_edit.h"
#include "models/model/model.h"

namespace tideline {
namespace {

constexpr const char* kMeasuredWeightsKey = "model_sha256";

bool can_be_read_again(const std::string& path) {
  std::error_code unknown;
  return path != "-" && std::filesystem::is_regular_file(path, unknown);
}

Sha256 hash_of_model_file(const std::string& file, const Sha256& otherwise) {
  if (!can_be_read_again(file)) return otherwise;
  const Result<Model> model = Model::load(file);
  return model ? model->sha256() : otherwise;
}

}  // namespace

bool has_measured_weights(const Sha256& measured, const Sha256& in_use, const std::string& file) {
  return measured == in_use || measured == hash_of_model_file(file, in_use);
}

Status check_measured_weights(const std::string& config, std::string_view what, const Sha256& in_use, const std::string& file) {
  if (!can_be_read_again(config)) return {};
  TIDELINE_TRY(const std::string yaml, read_file(config, limits::kYamlFileBytesMax));
  TIDELINE_TRY(const YamlNode root, parse_first_yaml(yaml, config));
  TIDELINE_TRY(YamlMap map, root.map());
  const YamlNode stated = map.optional(kMeasuredWeightsKey);
  if (!stated.present()) return {};
  TIDELINE_TRY(const std::string hex, stated.text());
  TIDELINE_TRY(const Sha256 measured, parse_sha256(hex));
  if (has_measured_weights(measured, in_use, file)) return {};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("the {} in {} is for other weights: use the model.yaml of these weights, or check it with `tideline "
                           "evaluate` and set `model_sha256: {}`",
                           what, printable(config, 400), in_use.hex())};
}

std::string without_measured_weights(const std::string& yaml) {
  if (yaml.find(kMeasuredWeightsKey) == std::string::npos) return yaml;
  const Result<std::string> edited = edit_yaml(yaml, "model.yaml", {kMeasuredWeightsKey}, std::nullopt);
  return edited ? *edited : yaml;
}

}  // namespace tideline
