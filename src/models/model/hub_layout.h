// How a model of the hub is named, and where its repository keeps its configuration. models/autoconfig reads these files, and
// models/hub downloads them. Pure.
#pragma once

#include <array>
#include <filesystem>
#include <string_view>

namespace tideline {

inline constexpr std::string_view kHubPrefix = "hf:";
inline constexpr const char* kHubConfigFile = "config.json";
inline constexpr const char* kHubProcessorFile = "preprocessor_config.json";
inline constexpr const char* kHubVocabularyFile = "vocab.json";
inline constexpr std::array kHubStatingFiles{kHubConfigFile, kHubProcessorFile, kHubVocabularyFile};

// The model's folder, or the one above if that is named `onnx`.
inline std::filesystem::path hub_config_folder(const std::filesystem::path& model) {
  const std::filesystem::path folder = model.parent_path();
  return folder.filename() == "onnx" ? folder.parent_path() : folder;
}

}  // namespace tideline
