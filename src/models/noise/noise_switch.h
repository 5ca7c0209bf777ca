// `noise: off` in a model.yaml: the model runs without noise, whatever other files beside it say.
#pragma once

#include "core/base/yaml.h"

namespace tideline {

// `noise`: the value of that key, which is present.
inline bool is_noise_off(const YamlNode& noise) {
  const auto text = noise.text();
  return text && (*text == "off" || *text == "false");
}

}  // namespace tideline
