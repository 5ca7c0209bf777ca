// The configuration that belongs to a model file by its name.
#pragma once

#include <filesystem>
#include <string>

namespace tideline {

// NAME.yaml beside NAME.onnx, where `tideline init` writes it. Empty: there is none. A dangling link is returned, so that reading
// it reports the mistake.
inline std::string config_beside(const std::string& model) {
  const std::filesystem::path config = std::filesystem::path(model).replace_extension(".yaml");
  std::error_code ignored;
  return std::filesystem::exists(std::filesystem::symlink_status(config, ignored)) ? config.string() : "";
}

}  // namespace tideline
