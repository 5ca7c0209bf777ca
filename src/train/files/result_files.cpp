#include "train/files/result_files.h"

#include <algorithm>
#include <filesystem>

#include <fmt/ranges.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "models/load/measured_weights.h"

namespace tideline::train {
namespace {

namespace fs = std::filesystem;

// A copy, because a running service may be reading the file.
Status keep_previous(const std::string& file) {
  const std::string previous = file + ".previous", first = file + ".first";
  TIDELINE_TRY(const std::string bytes, read_file(file, limits::kModelFileBytesMax));
  std::error_code error;
  if (fs::exists(previous, error) && !fs::exists(first, error)) fs::rename(previous, first, error);
  if (error)
    return Error{ErrorCode::kInvalidArgument, fmt::format("cannot keep {}: {}", printable(previous, 400), error.message())};
  return write_file_atomic(previous, bytes);
}

// An accuracy and a noise hold only for these weights.
std::string with_measured_weights(const ResultFiles& files) {
  std::string yaml(files.config);
  const auto has_key = [&](const char* key) { return yaml.find(fmt::format("\n{}:", key)) != std::string::npos; };
  if (!has_key("accuracy") && !has_key("noise")) return yaml;
  // Noise that was carried over names the weights for which it was chosen.
  if (has_key("noise") && has_key("model_sha256")) return yaml;
  return without_measured_weights(yaml) + measured_weights_line(sha256(files.onnx));
}

}  // namespace

Status write_result(const ResultFiles& files, const std::function<void(const std::string&)>& note) {
  const std::string model = files.stem + ".onnx", config = files.stem + ".yaml", yaml = with_measured_weights(files);
  TIDELINE_CHECK_OK(make_folders(fs::path(model).parent_path().string()));
  std::error_code ignored;
  const auto present = read_file(config, limits::kYamlFileBytesMax);
  std::vector<std::string> replaced{model};
  if (!files.config.empty()) replaced.push_back(config);
  std::erase_if(replaced, [&](const std::string& file) { return !fs::is_regular_file(file, ignored); });
  const auto is_same_file = [&](const std::string& a, const std::string& b) { return fs::equivalent(a, b, ignored); };
  const bool replaces_input = std::ranges::find_first_of(replaced, files.inputs, is_same_file) != replaced.end();
  const bool changes_config = !files.config.empty() && (!present || *present != yaml);
  if (!replaced.empty() && (replaces_input || changes_config)) {
    for (const std::string& file : replaced) TIDELINE_CHECK_OK(keep_previous(file));
    note(printable(fmt::format("what was replaced is kept as {}.previous", fmt::join(replaced, ".previous and ")), 1000));
  }
  TIDELINE_CHECK_OK(write_file_atomic(model, files.onnx));
  return files.config.empty() ? Status() : write_file_atomic(config, yaml);
}

}  // namespace tideline::train
