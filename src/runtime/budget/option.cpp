#include "runtime/budget/option.h"

#include <algorithm>

#include "core/codec/video.h"

namespace tideline::budget {

Option Option::named(std::string_view name) {
  Option option;
  while (!name.empty()) {
    const std::string_view part = name.substr(0, name.find('+'));
    name.remove_prefix(std::min(part.size() + 1, name.size()));
    if (part == "follow")
      option.follows = true;
    else
      (part.find(':') == std::string_view::npos ? option.variant : option.codec) = part;
  }
  return option;
}

std::string Option::name() const {
  std::string text;
  for (const std::string& part : {variant, codec, std::string(follows ? "follow" : "")})
    if (!part.empty()) text += (text.empty() ? "" : "+") + part;
  return text;
}

bool Option::is_video() const { return names_scaled_video(codec); }

bool Option::has_quantiser() const {
  if (!is_video()) return false;
  const auto known = find_hop_codec(codec);
  return known && quantiser_of(*known) != 0;
}

}  // namespace tideline::budget
