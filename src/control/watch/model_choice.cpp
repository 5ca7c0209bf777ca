#include "control/watch/model_choice.h"

#include <cstdlib>
#include <filesystem>

#include <fmt/format.h>

#include "control/watch/site.h"
#include "core/base/address_parts.h"
#include "core/base/characters.h"
#include "core/base/hash.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "models/hub/reference.h"
#include "models/hub/resolve.h"
#include "models/model/hub_origin.h"

namespace tideline::watch {
namespace {

namespace fs = std::filesystem;

constexpr const char* kDefaultDetector =
    "hf:opencv/object_detection_yolox/object_detection_yolox_2022nov.onnx@78c368f74ce73ee28fc7a1be418a598c71b58b52";
constexpr const char* kDefaultDetectorSha256 = "c5c2d13e59ae883e6af3b45daea64af4833a4951c92d116ec270d9ddbe998063";

bool is_onnx_name(const std::string& name) { return lower_case(name).ends_with(".onnx"); }

std::string default_detector_sha256() {
  // For a mirror that serves its own export.
  const char* const other = std::getenv("TIDELINE_DETECTOR_SHA256");
  return other != nullptr && *other != '\0' ? other : kDefaultDetectorSha256;
}

Result<hub::ResolvedModel> fetch_default_detector(const Control& control) {
  auto model = hub::resolve_model(kDefaultDetector, control);
  if (!model && model.error().code == ErrorCode::kCancelled) return model;
  if (!model)
    return with_fix(with_context(model.error(), "cannot get the default detector"),
                    "without the hub, copy an ONNX detector to this machine and name it first: tideline watch FILE.onnx SOURCE");
  const std::string expected = default_detector_sha256();
  TIDELINE_TRY(const std::string bytes, read_file(model->file, kDefaultDetectorBytesMax));
  if (const std::string found = sha256(bytes).hex(); found != expected)
    return Error{
        ErrorCode::kCorrupt,
        fmt::format("the default detector has the SHA-256 {}, expected {}: check HF_ENDPOINT, and delete its repository's "
                    "folder from the cache ({})",
                    found, printable(expected), printable(model->file, 400))};
  return model;
}

Result<ChosenModel> model_in_folder(const fs::path& folder) {
  TIDELINE_TRY(std::vector<std::string> names, list_files(folder.string()));
  std::erase_if(names, [](const std::string& name) { return !is_onnx_name(name); });
  if (site::has(folder.string(), "model.onnx")) names = {"model.onnx"};
  if (names.size() != 1)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format(fmt::runtime(site::is_site(folder.string())
                                              ? "{0} is a site: write --site {0}"
                                              : "{0} is no model folder: expected model.onnx, or one other ONNX file"),
                             printable(folder.string(), 400))};
  ChosenModel model{.file = (folder / names[0]).string(), .name = folder.filename().string()};
  for (const fs::path& config : {fs::path(kConfigFile), fs::path(names[0]).replace_extension(".yaml")})
    if (site::has(folder.string(), config.string())) model.config = (folder / config).string();
  return model;
}

}  // namespace

bool names_model(const std::string& word, bool is_last) {
  std::error_code ignored;
  if (hub::is_reference(word) || fs::is_directory(word, ignored)) return true;
  if (is_source(split_name(word).second)) return false;
  // A model file may have any name.
  return is_onnx_name(word) || !is_last;
}

Result<ChosenModel> choose_model(const std::string& word, const Control& control) {
  std::error_code ignored;
  if (fs::is_directory(word, ignored)) return model_in_folder(fs::canonical(word, ignored));
  TIDELINE_TRY(const hub::ResolvedModel model,
               word.empty() ? fetch_default_detector(control) : hub::resolve_model(word, control));
  if (!fs::is_regular_file(model.file, ignored))
    return Error{ErrorCode::kNotFound, fmt::format("there is no model file '{}'", shown_value(model.file, 400))};
  const fs::path file = fs::absolute(model.file, ignored);
  const std::string local_name = (file.stem() == "model" ? fs::canonical(file.parent_path(), ignored) : file).filename().string();
  return ChosenModel{.file = file.string(),
                     .pinned = model.pinned,
                     .name = model.pinned.empty() ? local_name : model.pinned.substr(0, model.pinned.rfind('@'))};
}

bool is_default_detector_name(const std::string& name) { return std::string_view(kDefaultDetector).starts_with(name + "@"); }

ReadingOptions reading_options(bool is_default_detector, const std::string& photo) {
  if (!is_default_detector) return {.photo = photo, .shapes = {}};
  return {.photo = photo, .shapes = {}, .labels = "coco", .family = "yolox"};
}

void set_default_thresholds(Reading& reading) {
  if (!reading.config.output) return;
  for (OutputStep& step : reading.config.output->steps) {
    if (step.kind == OutputKind::kBoxes) step.score = 0.5;
    if (step.kind == OutputKind::kNms) step.iou = 0.5;
  }
}

bool is_default_detector_with_rgb(const Model& model, const std::string& config) {
  // A resized copy has a hash of its own.
  const HubOrigin* const origin = hub_origin_of(model);
  const Sha256& hash = origin != nullptr ? origin->hash : model.sha256();
  const auto text = read_file(config, limits::kYamlFileBytesMax);
  // The first line that 1.0.0 wrote identifies a mirror's export too.
  if (!text || (hash.hex() != default_detector_sha256() && !text->starts_with("# YOLOX-s of OpenCV's"))) return false;
  const auto parsed = parse_model_config(*text, config);
  return parsed && parsed->input && parsed->input->channels == ChannelOrder::kRgb;
}

}  // namespace tideline::watch
