#include "models/stated/hub_files.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/json.h"
#include "core/base/large_yaml.h"
#include "core/base/limits.h"
#include "core/platform/files.h"
#include "models/model/hub_layout.h"
#include "models/output/labels.h"

namespace tideline {
namespace {

// An empty object where the file is missing or unreadable.
nlohmann::json object_of(std::string_view text, std::string_view name, HubFiles& found) {
  if (text.empty()) return nlohmann::json::object();
  auto json = parse_json(text, name);
  if (json && json->is_object()) return std::move(*json);
  found.notes.push_back(fmt::format("{} is not used: {}", name, json ? "it holds no JSON object" : json.error().message));
  return nlohmann::json::object();
}

std::string text_of(const nlohmann::json& json, const char* key) {
  return json.contains(key) && json[key].is_string() ? json[key].get<std::string>() : std::string();
}

void take_labels(const nlohmann::json& config, HubFiles& found) {
  const char* const key = config.contains("id2label") ? "id2label" : "label_names";
  if (!config.contains(key) || config[key].is_null()) return;
  auto labels = parse_labels(config[key].dump(), key);
  if (!labels) {
    found.notes.push_back(fmt::format("the labels in {} are not used: {}", kHubConfigFile, labels.error().message));
    return;
  }
  // "LABEL_0": nobody gave any.
  if (!std::all_of(labels->begin(), labels->end(), [](const std::string& label) { return label.starts_with("LABEL_"); }))
    found.labels = std::move(*labels);
}

std::optional<std::int64_t> integer_of(const nlohmann::json& json, const char* key) {
  return json.contains(key) ? json_integer(json[key]) : std::nullopt;
}

bool is_ctc_model(const nlohmann::json& config) {
  const auto names = config.find("architectures");
  return names != config.end() && names->is_array() && std::ranges::any_of(*names, [](const nlohmann::json& name) {
           return name.is_string() && name.get_ref<const std::string&>().ends_with("ForCTC");
         });
}

// Empty unless each class from 0 has exactly one token.
std::vector<std::string> tokens_by_class(const nlohmann::json& vocabulary) {
  if (vocabulary.size() > limits::kLabelsMax) return {};
  std::vector<std::string> tokens(vocabulary.size());
  for (const auto& [token, value] : vocabulary.items()) {
    const std::int64_t id = json_integer(value).value_or(-1);
    if (id < 0 || id >= std::ssize(tokens) || token.empty() || token.size() > limits::kLabelBytesMax) return {};
    std::string& slot = tokens[static_cast<std::size_t>(id)];
    if (!slot.empty()) return {};
    slot = token;
  }
  return tokens;
}

}  // namespace

std::string HubFiles::names() const {
  const bool has_processor = preparation && preparation->file == kHubProcessorFile;
  if (type.empty()) return has_processor ? kHubProcessorFile : "";
  return has_processor ? fmt::format("{} and {}", kHubConfigFile, kHubProcessorFile) : kHubConfigFile;
}

HubFiles parse_hub_files(std::string_view config_text, std::string_view processor_text, std::string_view vocabulary_text) {
  HubFiles found;
  const nlohmann::json config = object_of(config_text, kHubConfigFile, found);
  found.type = text_of(config, "model_type");
  if (found.type.empty()) found.type = text_of(config, "architecture");
  if (!found.type.empty()) {
    take_labels(config, found);
    found.is_multi_label = text_of(config, "problem_type") == "multi_label_classification";
    found.is_regression = text_of(config, "problem_type") == "regression";
    for (const char* key : {"hidden_size", "projection_dim", "num_features"})
      if (const auto width = integer_of(config, key)) found.feature_widths.push_back(*width);
    if (config.contains("pretrained_cfg") && config["pretrained_cfg"].is_object()) {
      found.preparation = timm_preparation(config["pretrained_cfg"]);
      found.preparation->file = kHubConfigFile;
    }
  }
  const nlohmann::json processor = object_of(processor_text, kHubProcessorFile, found);
  if (processor.contains("image_mean") || processor.contains("size") || processor.contains("image_processor_type")) {
    found.preparation = transformers_preparation(processor, found.type);
    found.preparation->file = kHubProcessorFile;
  }
  found.sample_rate = std::max<std::int64_t>(0, integer_of(processor, "sampling_rate").value_or(0));
  found.standardises_sound = found.sample_rate > 0 && processor.contains("do_normalize") && processor["do_normalize"] == true;
  if (is_ctc_model(config)) {
    found.blank = integer_of(config, "pad_token_id").value_or(0);
    found.tokens = tokens_by_class(object_of(vocabulary_text, kHubVocabularyFile, found));
  }
  return found;
}

HubFiles read_hub_files(const std::string& model) {
  if (model == "-") return {};
  const std::filesystem::path folder = hub_config_folder(model);
  std::vector<std::string> notes;
  const auto text = [&](const char* name) {
    std::error_code ignored;
    if (!std::filesystem::exists(folder / name, ignored)) return std::string();
    auto read = read_file((folder / name).string(), kLargeYamlBytesMax);
    if (read) return std::move(*read);
    notes.push_back(fmt::format("{} is not used: {}", name, read.error().message));
    return std::string();
  };
  const std::string config = text(kHubConfigFile);
  const std::string processor = text(kHubProcessorFile);
  HubFiles found = parse_hub_files(config, processor);
  // The vocabularies of other models are large, and of no use here.
  if (found.blank) found = parse_hub_files(config, processor, text(kHubVocabularyFile));
  found.notes.insert(found.notes.end(), notes.begin(), notes.end());
  return found;
}

}  // namespace tideline
