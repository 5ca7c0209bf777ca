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
  const auto next_marker = [&](std::size_t at) {
    for (at = text->find('\n', at); at != std::string_view::npos; at = text->find('\n', at + 1))
      if (text->substr(at + 1, 3) == "---" || text->substr(at + 1, 3) == "...") break;
    return at;
  };
  for (std::size_t from = next_marker(0); from != std::string_view::npos;) {
    const std::size_t to = next_marker(from + 1);
    const std::string_view document = text->substr(from, to - from).substr(4);
    from = to;
    if (document.find("noise") == std::string_view::npos) continue;
    const auto root = parse_first_yaml("---" + std::string(document), "");
    if (!root) return true;
    if (auto map = root->map(); map && map->optional("noise").present()) return true;
  }
  return false;
}

}  // namespace tideline
