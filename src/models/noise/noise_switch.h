// `noise: off` in a model.yaml: the model runs without noise, whatever other files beside it say.
#pragma once

#include <string>
#include <string_view>

#include "core/base/file_text.h"
#include "core/base/yaml.h"

namespace tideline {

// `noise`: the value of that key, which is present.
inline bool is_noise_off(const YamlNode& noise) {
  const auto text = noise.text();
  return text && (*text == "off" || *text == "false");
}

// Whether a model.yaml whose first document has no noise has it in a later one, which is never read.
inline bool has_unread_noise(std::string_view bytes) {
  std::string storage;
  const auto text = text_of(bytes, "", storage);
  return text && (text->find("\nnoise") != std::string_view::npos || text->find("\"noise\"") != std::string_view::npos) &&
         !parse_yaml(bytes, "");
}

}  // namespace tideline
