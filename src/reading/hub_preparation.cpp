#include "reading/hub_preparation.h"

#include <algorithm>
#include <cmath>
#include <set>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/limits.h"
#include "input/normalisation.h"

namespace tideline {
namespace {

using Json = nlohmann::json;
using Sides = std::array<std::uint32_t, 2>;
using Triple = std::array<double, 3>;

constexpr double kPilBilinear = 2;
// From this size on ConvNeXt's processor stretches the picture instead of cropping it.
constexpr std::uint32_t kConvNextWarpSide = 384;
// YOLOS' processor makes both sides multiples of its patches.
constexpr std::uint32_t kYolosPatch = 16;

// The keys of one object. A key counts as understood once it was asked for and had a usable value; null is no value.
class Keys {
 public:
  explicit Keys(const Json& json) : json_(json) {}

  // `convert` returns an optional, empty for a value that it does not understand.
  auto get(const char* key, const auto& convert) {
    decltype(convert(json_)) value;
    if (const auto found = json_.find(key); found != json_.end()) value = convert(*found);
    if (value) understood_.insert(key);
    return value;
  }
  bool flag(const char* key, bool fallback) {
    return get(key, [](const Json& json) { return json.is_boolean() ? std::optional(json.get<bool>()) : std::nullopt; })
        .value_or(fallback);
  }
  std::optional<double> number(const char* key) {
    return get(key, [](const Json& json) { return json.is_number() ? std::optional(json.get<double>()) : std::nullopt; });
  }
  std::string text(const char* key) {
    return get(key, [](const Json& json) { return json.is_string() ? std::optional(json.get<std::string>()) : std::nullopt; })
        .value_or("");
  }
  void pass_over(std::initializer_list<const char*> keys) { understood_.insert(keys.begin(), keys.end()); }

  // A step that is switched off does nothing, whatever it is.
  std::vector<std::string> unread() const {
    std::vector<std::string> keys;
    for (const auto& [key, value] : json_.items())
      if (!understood_.contains(key) && !value.is_null() && !key.starts_with('_') && !(key.starts_with("do_") && value == false))
        keys.push_back(key);
    return keys;
  }

 private:
  const Json& json_;
  std::set<std::string, std::less<>> understood_;
};

// One number for all channels, or one for each.
std::optional<Triple> triple_of(const Json& json) {
  if (!json.is_number() && !(json.is_array() && (json.size() == 1 || json.size() == 3))) return std::nullopt;
  Triple values{};
  for (std::size_t i = 0; i < values.size(); ++i) {
    const Json& value = json.is_array() ? json[i % json.size()] : json;
    if (!value.is_number()) return std::nullopt;
    values[i] = value.get<double>();
  }
  return values;
}

std::optional<std::uint32_t> side_of(const Json& json) {
  const bool is_side =
      json.is_number_unsigned() && json.get<std::uint64_t>() >= 1 && json.get<std::uint64_t>() <= limits::kImageSideMax;
  return is_side ? std::optional(json.get<std::uint32_t>()) : std::nullopt;
}

std::optional<Sides> sides_of(const Json& width, const Json& height) {
  const auto across = side_of(width), down = side_of(height);
  return across && down ? std::optional(Sides{*across, *down}) : std::nullopt;
}

// The forms of `size`, `crop_size` and `pad_size`.
struct HubSize {
  enum class Kind : std::uint8_t { kNumber, kExact, kShortest, kBetween, kAtMost };
  Kind kind = Kind::kExact;
  Sides sides{};  // width and height; of kBetween the shortest and the longest edge
};

std::optional<HubSize> hub_size_of(const Json& json) {
  using enum HubSize::Kind;
  const auto as = [](HubSize::Kind kind, const std::optional<Sides>& sides) {
    return sides ? std::optional(HubSize{kind, *sides}) : std::nullopt;
  };
  if (json.is_array() && json.size() == 2) return as(kExact, sides_of(json[1], json[0]));
  if (!json.is_object()) return as(kNumber, sides_of(json, json));
  const auto has = [&](const char* key) { return json.contains(key) && !json[key].is_null(); };
  if (has("width") && has("height")) return as(kExact, sides_of(json["width"], json["height"]));
  if (has("max_width") && has("max_height")) return as(kAtMost, sides_of(json["max_width"], json["max_height"]));
  if (!has("shortest_edge")) return std::nullopt;
  if (has("longest_edge")) return as(kBetween, sides_of(json["shortest_edge"], json["longest_edge"]));
  return as(kShortest, sides_of(json["shortest_edge"], json["shortest_edge"]));
}

void set_crop_share(double share, HubPreparation& made) {
  made.resize = ResizeMode::kCrop;
  if (std::abs(share - 1) > 1e-3)
    made.resize_differences.push_back(
        fmt::format("crops to {:.3g} % of the shorter side, and `crop` takes all of it", 100 * share));
}

void take_geometry(Keys& keys, bool is_yolos, HubPreparation& made) {
  using enum HubSize::Kind;
  auto size = keys.get("size", hub_size_of);
  if (const auto longest = keys.get("max_size", side_of); longest && size && size->kind == kNumber)
    size = HubSize{kBetween, {size->sides[0], *longest}};
  const auto crop = keys.get("crop_size", hub_size_of);
  const auto pad = keys.get("pad_size", hub_size_of);
  const auto share = keys.number("crop_pct");
  // Without `pad_size` only the pictures of a batch are padded, to the largest of them.
  const bool pads = keys.flag("do_pad", true) && pad;
  const bool crops = keys.flag("do_center_crop", crop.has_value());
  if (keys.number("resample").value_or(kPilBilinear) != kPilBilinear)
    made.resize_differences.emplace_back("has a `resample` other than bilinear");
  if (!keys.flag("do_resize", true) || !size) {
    made.resize_differences.emplace_back("names no size to resize to");
    if (crops) made.resize = ResizeMode::kCrop;
    if (crops && crop) made.size = crop->sides;
    return;
  }
  made.size = size->sides;
  if (crops) {
    if (crop) made.size = crop->sides;
    set_crop_share(1.0 * (*made.size)[0] / size->sides[0], made);
    if (size->kind != kExact) return;
    made.resize = ResizeMode::kStretch;
    if (*made.size != size->sides) made.resize_differences.back() = "crops the stretched picture, and `stretch` keeps all of it";
  } else if (share) {
    if (size->sides[0] < kConvNextWarpSide) set_crop_share(*share, made);
  } else if (pads) {
    made.size = pad->sides;
    made.resize = ResizeMode::kLetterbox;
    made.resize_differences.emplace_back("pads to `pad_size`, and whether boxes count the padding depends on the training");
  } else if (size->kind == kBetween || size->kind == kShortest) {
    const std::uint32_t multiple = is_yolos ? kYolosPatch : 1;
    const std::uint32_t longest = size->kind == kBetween ? size->sides[1] : static_cast<std::uint32_t>(limits::kImageSideMax);
    const std::uint32_t most = std::max(longest / multiple, 1U) * multiple;
    made.size.reset();
    made.follow = FollowSize{.shortest = std::min(size->sides[0], most), .multiple = multiple, .longest = most};
  } else if (size->kind == kAtMost) {
    made.resize_differences.emplace_back("fits the picture into `max_width` and `max_height` without padding");
  }
}

// The makers compute (byte * factor - mean) / std, and the input section (byte / 255 - mean) / std. False for numbers that the
// input section refuses.
bool set_values(double factor, const Triple& mean, const Triple& std, HubPreparation& made) {
  constexpr double kLeast = 1e-6, kMost = 1e6;
  // 1 / 255 is written with any number of digits.
  const double scale = std::abs(255 * factor - 1) < 1e-4 ? 1 : 255 * factor;
  std::array<float, 3> means{}, stds{};
  for (std::size_t i = 0; i < means.size(); ++i) {
    if (!(std::abs(mean[i] / scale) <= kMost && std[i] / scale > kLeast && std[i] / scale < kMost)) return false;
    // Channels are flipped last.
    const std::size_t at = made.order == ChannelOrder::kBgr ? 2 - i : i;
    means[at] = static_cast<float>(mean[i] / scale);
    stds[at] = static_cast<float>(std[i] / scale);
  }
  if (!normalisation_problem(means, stds).empty()) return false;
  made.mean = means;
  made.std = stds;
  made.has_values = true;
  return true;
}

// False where the numbers are there and unusable.
bool take_values(Keys& keys, bool is_mobilevit, HubPreparation& made) {
  const bool rescales = keys.flag("do_rescale", true);
  const double factor = keys.number("rescale_factor").value_or(1 / 255.0);
  const bool has_offset = keys.flag("rescale_offset", false) && rescales;
  const auto stated_mean = keys.get("image_mean", triple_of), stated_std = keys.get("image_std", triple_of);
  const bool normalises = keys.flag("do_normalize", !is_mobilevit);
  // EfficientNet's processor divides by the deviation once more.
  const bool divides_again = keys.flag("include_top", false);
  if ((normalises && !stated_mean) || ((normalises || divides_again) && !stated_std)) return true;
  Triple mean = normalises ? *stated_mean : Triple{0, 0, 0};
  Triple std = normalises ? *stated_std : Triple{1, 1, 1};
  for (std::size_t i = 0; i < mean.size(); ++i) {
    if (has_offset) mean[i] += 1;
    if (divides_again) std[i] *= (*stated_std)[i];
  }
  return set_values(rescales ? factor : 1, mean, std, made);
}

}  // namespace

HubPreparation transformers_preparation(const Json& processor, std::string_view model_type) {
  HubPreparation made;
  Keys keys(processor);
  // About the library, about annotations, or what decoding does anyway.
  keys.pass_over({"processor_class", "transformers_version", "format", "do_convert_annotations", "do_convert_rgb", "data_format",
                  "input_data_format", "default_to_square", "device", "return_tensors", "disable_grouping", "do_reduce_labels",
                  "reduce_labels", "return_segmentation_masks"});
  const std::string kind = keys.text("image_processor_type") + keys.text("feature_extractor_type");
  const bool is_mobilevit = kind.starts_with("MobileViT") || model_type.starts_with("mobilevit");
  if (keys.flag("do_flip_channel_order", keys.flag("do_flip_channels", is_mobilevit))) made.order = ChannelOrder::kBgr;
  take_geometry(keys, kind.starts_with("Yolos") || model_type == "yolos", made);
  const bool are_usable = take_values(keys, is_mobilevit, made);
  made.unread = keys.unread();
  if (!are_usable) made.unread.insert(made.unread.begin(), {"rescale_factor", "image_mean", "image_std"});
  return made;
}

HubPreparation timm_preparation(const Json& config) {
  HubPreparation made;
  Keys keys(config);
  made.size = keys.get("input_size", [](const Json& json) {
    return json.is_array() && json.size() == 3 ? sides_of(json[2], json[1]) : std::nullopt;
  });
  // timm's default share.
  set_crop_share(keys.number("crop_pct").value_or(0.875), made);
  const std::string mode = keys.text("crop_mode");
  if (mode == "squash") made.resize = ResizeMode::kStretch;
  if (!mode.empty() && mode != "center" && mode != "squash") made.resize_differences.emplace_back("has another `crop_mode`");
  if (const std::string filter = keys.text("interpolation"); !filter.empty() && filter != "bilinear")
    made.resize_differences.emplace_back("has an `interpolation` other than bilinear");
  // The other keys describe the network and its origin.
  const auto mean = keys.get("mean", triple_of), std = keys.get("std", triple_of);
  if (mean && std && !set_values(1 / 255.0, *mean, *std, made)) made.unread = {"mean", "std"};
  return made;
}

}  // namespace tideline
