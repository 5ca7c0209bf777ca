#include "models/stated/hub_preparation.h"

#include <algorithm>
#include <cmath>
#include <set>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/limits.h"
#include "models/input/normalisation.h"

namespace tideline {
namespace {

using Json = nlohmann::json;
using Sides = std::array<std::uint32_t, 2>;
using Triple = std::array<double, 3>;

constexpr double kPilBilinear = 2, kPilBicubic = 3;
// From this size on ConvNeXt's processor stretches the picture instead of cropping it.
constexpr std::uint32_t kConvNextWarpSide = 384;
// YOLOS' processor makes both sides multiples of its patches.
constexpr std::uint32_t kYolosPatch = 16;
// ConvNeXt's and timm's default `crop_pct`.
constexpr double kUsualCropShare = 0.875;
// DETR's default `max_size`.
constexpr std::uint32_t kDetrLongestSide = 1333;

// What a processor of transformers does where its file says nothing.
struct Processor {
  enum class Number : std::uint8_t { kSquare, kShortest, kShortestUpToMax };  // the meaning of `size: 224`
  enum class Crop : std::uint8_t { kNever, kOnRequest, kByDefault, kByShare };

  std::string_view name;         // in front of "ImageProcessor" or "FeatureExtractor"
  std::string_view model_types;  // whose default it is, each between spaces
  Number number = Number::kSquare;
  Crop crop = Crop::kNever;
  bool is_bilinear = true;
};

// Those whose resizing is known, as of transformers 4.46. Others have steps that their files do not show: LeViT's scales `size`
// by 256 / 224.
constexpr auto kProcessors = [] {
  using enum Processor::Number;
  using enum Processor::Crop;
  return std::to_array<Processor>({{"ViT", " vit swin swinv2 swiftformer nat dinat vit_msn "},
                                   {"Pvt", " pvt "},
                                   {"Segformer", " segformer "},
                                   {"Siglip", " siglip ", kSquare, kNever, false},
                                   {"DeiT", " deit ", kSquare, kByDefault, false},
                                   {"Beit", " beit ", kSquare, kByDefault, false},
                                   {"EfficientNet", " efficientnet ", kSquare, kOnRequest, false},
                                   {"CLIP", " clip ", kShortest, kByDefault, false},
                                   {"Bit", " bit dinov2 ", kShortest, kByDefault, false},
                                   {"MobileNetV1", " mobilenet_v1 ", kShortest, kByDefault},
                                   {"MobileNetV2", " mobilenet_v2 ", kShortest, kByDefault},
                                   {"MobileViT", " mobilevit mobilevitv2 ", kShortest, kByDefault},
                                   {"ConvNext", " convnext convnextv2 resnet regnet cvt van ", kShortest, kByShare},
                                   {"Detr", " detr table-transformer ", kShortestUpToMax},
                                   {"ConditionalDetr", " conditional_detr ", kShortestUpToMax},
                                   {"DeformableDetr", " deformable_detr ", kShortestUpToMax},
                                   {"Yolos", " yolos ", kShortestUpToMax},
                                   {"RTDetr", " rt_detr rt_detr_v2 d_fine ", kShortest}});
}();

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
  if (share >= kCropShareMin && share <= 1)
    made.crop = share;
  else
    made.resize_differences.push_back(fmt::format("crops to {:.3g} % of the resized image, which `crop` cannot", 100 * share));
}

// The processor that the file names, else that of the model's type. A name that is not known stays an unread key.
std::optional<Processor> processor_of(const Json& json, Keys& keys, std::string_view model_type) {
  const auto find = [](const auto& matches) {
    const auto found = std::find_if(kProcessors.begin(), kProcessors.end(), matches);
    return found == kProcessors.end() ? std::nullopt : std::optional(*found);
  };
  const auto by_name = [&](const Json& name) {
    return find([&](const Processor& each) {
      const std::string stem(each.name);
      return name == stem + "ImageProcessor" || name == stem + "ImageProcessorFast" || name == stem + "FeatureExtractor";
    });
  };
  for (const char* key : {"image_processor_type", "feature_extractor_type"}) {
    if (!json.contains(key) || json[key].is_null()) continue;
    if (std::string_view(key) == "image_processor_type") keys.pass_over({"feature_extractor_type"});
    return keys.get(key, by_name);
  }
  const std::string word = fmt::format(" {} ", model_type);
  return find([&](const Processor& each) { return each.model_types.find(word) != std::string_view::npos; });
}

// `size`, with a plain number as the processor understands it.
std::optional<HubSize> resize_target(Keys& keys, const std::optional<Processor>& processor) {
  using enum HubSize::Kind;
  const auto size = keys.get("size", hub_size_of);
  const auto longest = keys.get("max_size", side_of);
  if (!size || size->kind != kNumber) return size;
  if (processor && processor->number == Processor::Number::kSquare) return HubSize{kExact, size->sides};
  if (longest || (processor && processor->number == Processor::Number::kShortestUpToMax))
    return HubSize{kBetween, {size->sides[0], longest.value_or(kDetrLongestSide)}};
  return processor ? HubSize{kShortest, size->sides} : size;
}

void take_geometry(Keys& keys, const std::optional<Processor>& processor, HubPreparation& made) {
  using enum HubSize::Kind;
  using enum Processor::Crop;
  const auto size = resize_target(keys, processor);
  const auto crop = keys.get("crop_size", hub_size_of);
  const auto pad = keys.get("pad_size", hub_size_of);
  const bool has_share = processor && processor->crop == kByShare;
  auto share = keys.number("crop_pct");
  if (has_share && !share) share = kUsualCropShare;
  // Without `pad_size` only the pictures of a batch are padded, to the largest of them.
  const bool pads = keys.flag("do_pad", true) && pad;
  const bool crops = keys.flag("do_center_crop", processor ? processor->crop == kByDefault : crop.has_value());
  if (!processor) made.resize_differences.emplace_back("names no processor whose resizing is known");
  if (processor && crops && (processor->crop == kNever || has_share))
    made.resize_differences.emplace_back("has `do_center_crop`, which its processor does not use");
  if (processor && share && !has_share) made.resize_differences.emplace_back("has `crop_pct`, which its processor does not use");
  if (crops && !crop) made.resize_differences.emplace_back("names no `crop_size`");
  const double filter = keys.number("resample").value_or(!processor || processor->is_bilinear ? kPilBilinear : kPilBicubic);
  if (filter == kPilBicubic)
    made.filter = ResizeFilter::kBicubic;
  else if (filter != kPilBilinear)
    made.resize_differences.emplace_back("has a `resample` other than bilinear and bicubic");
  if (!keys.flag("do_resize", true) || !size) {
    made.resize_differences.emplace_back("names no size to resize to");
    if (crops) made.resize = ResizeMode::kCrop;
    if (crops && crop) made.size = crop->sides;
    return;
  }
  made.size = size->sides;
  if (crops) {
    if (crop) made.size = crop->sides;
    if (size->kind == kExact) {
      if ((*made.size)[0] * size->sides[1] != (*made.size)[1] * size->sides[0])
        made.resize_differences.emplace_back("crops another share of the width than of the height");
      else if (*made.size != size->sides)
        set_crop_share(1.0 * (*made.size)[0] / size->sides[0], made);
      return;
    }
    made.resize = ResizeMode::kCrop;
    set_crop_share(1.0 * (*made.size)[0] / size->sides[0], made);
    if ((*made.size)[0] != (*made.size)[1] || size->kind == kBetween || size->kind == kAtMost)
      made.resize_differences.emplace_back("crops a part that depends on the image's aspect ratio");
  } else if (share) {
    if (size->sides[0] >= kConvNextWarpSide) return;
    made.resize = ResizeMode::kCrop;
    set_crop_share(*share, made);
  } else if (pads) {
    made.size = pad->sides;
    made.resize = ResizeMode::kLetterbox;
    made.resize_differences.emplace_back("pads to `pad_size`, and whether boxes count the padding depends on the training");
  } else if (size->kind == kBetween || size->kind == kShortest) {
    const std::uint32_t multiple = processor && processor->name == "Yolos" ? kYolosPatch : 1;
    const std::uint32_t longest = size->kind == kBetween ? size->sides[1] : static_cast<std::uint32_t>(limits::kImageSideMax);
    const std::uint32_t most = std::max(longest / multiple, 1U) * multiple;
    made.size.reset();
    made.follow = FollowSize{.shortest = std::min(size->sides[0], most), .multiple = multiple, .longest = most};
  } else if (size->kind == kAtMost) {
    made.resize_differences.emplace_back("fits the image into `max_width` and `max_height` without padding");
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
bool take_values(Keys& keys, std::string_view processor, HubPreparation& made) {
  const bool rescales = keys.flag("do_rescale", true);
  const double factor = keys.number("rescale_factor").value_or(1 / 255.0);
  const bool has_offset = keys.flag("rescale_offset", false) && rescales;
  const auto stated_mean = keys.get("image_mean", triple_of), stated_std = keys.get("image_std", triple_of);
  const bool normalises = keys.flag("do_normalize", processor != "MobileViT" && processor != "RTDetr");
  // EfficientNet's processor divides by the deviation once more.
  const bool divides_again = keys.flag("include_top", processor == "EfficientNet");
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
  const std::optional<Processor> known = processor_of(processor, keys, model_type);
  const std::string_view name = known ? known->name : "";
  if (keys.flag("do_flip_channel_order", keys.flag("do_flip_channels", name == "MobileViT"))) made.order = ChannelOrder::kBgr;
  take_geometry(keys, known, made);
  const bool are_usable = take_values(keys, name, made);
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
  set_crop_share(keys.number("crop_pct").value_or(kUsualCropShare), made);
  const std::string mode = keys.text("crop_mode");
  made.resize = mode == "squash" ? ResizeMode::kStretch : ResizeMode::kCrop;
  if (made.crop) made.crop_rounding = CropRounding::kEven;
  if (!mode.empty() && mode != "center" && mode != "squash") made.resize_differences.emplace_back("has another `crop_mode`");
  // The default is bicubic.
  const std::string filter = keys.text("interpolation");
  if (filter.empty() || filter == "bicubic")
    made.filter = ResizeFilter::kBicubic;
  else if (filter != "bilinear")
    made.resize_differences.emplace_back("has an `interpolation` other than bilinear and bicubic");
  // The other keys describe the network and its origin.
  const auto mean = keys.get("mean", triple_of), std = keys.get("std", triple_of);
  if (mean && std && !set_values(1 / 255.0, *mean, *std, made)) made.unread = {"mean", "std"};
  return made;
}

}  // namespace tideline
