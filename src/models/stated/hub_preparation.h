// The preprocessing that a model hub's files describe, in the terms of the input section. Every key is read, known to change no
// pixel, or reported. Pure; thread-safe.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "models/input/input_section.h"

namespace tideline {

struct HubPreparation {
  std::string file;                                  // that says so
  std::optional<std::array<std::uint32_t, 2>> size;  // width, height
  std::optional<FollowSize> follow;                  // in its place: the picture keeps its proportions, and is not padded
  ResizeMode resize = ResizeMode::kStretch;
  std::optional<double> crop = {};
  CropRounding crop_rounding = CropRounding::kDown;
  ResizeFilter filter = ResizeFilter::kBilinear;
  ChannelOrder order = ChannelOrder::kRgb;
  bool has_values = false;             // false: the file leaves mean and deviation to the defaults of its library
  std::array<float, 3> mean{0, 0, 0};  // as the input section has them: of values from 0 to 1, in `order`
  std::array<float, 3> std{1, 1, 1};
  std::vector<std::string> resize_differences;  // what the makers do in resizing and the input section does not
  std::vector<std::string> unread;              // keys that are unknown, or whose values are not understood
};

// preprocessor_config.json of transformers. `model_type`: that of config.json; may be empty. REQUIRES: an object.
HubPreparation transformers_preparation(const nlohmann::json& processor, std::string_view model_type);
// `pretrained_cfg` in the config.json of timm. REQUIRES: an object.
HubPreparation timm_preparation(const nlohmann::json& config);

}  // namespace tideline
