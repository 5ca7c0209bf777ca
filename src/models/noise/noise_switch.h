// `noise: off` in a model.yaml: the model runs without noise, whatever other files beside it say.
#pragma once

#include <string>
#include <string_view>

#include "core/base/file_text.h"
#include "core/base/first_release.h"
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
  if (!text) return false;
  for (std::size_t from = text->find("\n---"); from != std::string_view::npos;) {
    const std::size_t to = text->find("\n---", from + 1);
    const std::string_view document = text->substr(from, to - from);
    from = to;
    if (document.find("noise") == std::string_view::npos) continue;
    const auto root = parse_first_yaml(document, "");
    if (!root) return true;
    if (auto map = root->map(); map && map->optional("noise").present()) return true;
  }
  return false;
}

}  // namespace tideline
