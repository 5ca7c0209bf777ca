#include "models/input/input_section.h"

#include <algorithm>
#include <cmath>
#include <span>

#include <fmt/format.h>

#include "core/base/json.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "models/input/normalisation.h"

namespace tideline {

namespace {

// The words of the file format; the position is the enumerator's number.
constexpr std::array<std::string_view, 3> kEncodings{"jpeg", "png", "image"};
constexpr std::array<std::string_view, 3> kResizes{"stretch", "crop", "letterbox"};
constexpr std::array<std::string_view, 2> kAligns{"centre", "start"};
constexpr std::array<DType, 3> kTypes{DType::kFloat32, DType::kFloat16, DType::kUint8};
constexpr std::array<std::string_view, 3> kOrientations{"none", "exif", "auto"};
constexpr std::array<std::string_view, 2> kCropRoundings{"down", "even"};
constexpr std::array<std::string_view, 2> kFilters{"bilinear", "bicubic"};
constexpr std::array<std::string_view, 2> kDecodes{"full", "scaled"};
constexpr std::array<std::string_view, 3> kChannels{"rgb", "bgr", "grey"};
constexpr std::array<std::string_view, 2> kLayouts{"nchw", "nhwc"};
constexpr std::array<std::string_view, 7> kSteps{"decode", "resize", "normalize", "resample", "window", "log-mel", "mfcc"};

std::size_t index_of(std::span<const std::string_view> words, std::string_view word) {
  return static_cast<std::size_t>(std::find(words.begin(), words.end(), word) - words.begin());
}

template <typename Enum>
Result<Enum> read_word(const YamlNode& node, std::span<const std::string_view> words, Enum fallback) {
  if (!node.present()) return fallback;
  TIDELINE_TRY(const std::string word, node.text());
  const std::size_t index = index_of(words, word);
  if (index == words.size()) return node.error(fmt::format("expected {}, found '{}'", fmt::join(words, ", "), printable(word)));
  return static_cast<Enum>(index);
}

// mean and std: one number for every channel, or one for each.
Status read_per_channel(const YamlNode& node, std::uint32_t channels, std::array<float, 3>& values) {
  if (!node.present()) return {};
  std::vector<YamlNode> items(channels, node);
  if (auto list = node.list()) items = std::move(*list);
  if (items.size() != channels)
    return node.error(fmt::format("expected one number or {} numbers, one per channel, found {}", channels, items.size()));
  for (std::size_t i = 0; i < items.size(); ++i) {
    TIDELINE_TRY(const double value, items[i].number());
    values[i] = static_cast<float>(value);
  }
  return {};
}

// pad: one number for every channel, or one for each.
Status read_pad(const YamlNode& node, InputSection& section) {
  if (!node.present()) return {};
  if (section.resize != ResizeMode::kLetterbox) return node.error("only 'resize: letterbox' pads");
  std::vector<YamlNode> items;
  if (auto list = node.list()) items = std::move(*list);
  if (!items.empty() && items.size() != section.channel_count())
    return node.error(fmt::format("expected one number or {}, one per channel, found {}", section.channel_count(), items.size()));
  for (std::uint32_t c = 0; c < section.channel_count(); ++c) {
    const YamlNode& item = items.empty() ? node : items[c];
    TIDELINE_TRY(const std::int64_t value, item.integer());
    if (value < 0 || value > 255) return item.error("expected 0 to 255");
    section.pad[c] = static_cast<std::uint8_t>(value);
  }
  return {};
}

Result<std::uint32_t> read_side(const YamlNode& node) {
  TIDELINE_TRY(const std::int64_t side, node.integer());
  if (side < 1 || side > limits::kImageSideMax) return node.error(fmt::format("expected 1 to {}", limits::kImageSideMax));
  return static_cast<std::uint32_t>(side);
}

Result<FollowSize> read_line_size(YamlMap& map) {
  FollowSize line{.min_width = 1};
  TIDELINE_TRY(line.shortest, read_side(map.required("height")));
  if (const YamlNode least = map.optional("min_width"); least.present()) {
    TIDELINE_TRY(line.min_width, read_side(least));
  }
  TIDELINE_TRY(line.longest, read_side(map.required("max_width")));
  TIDELINE_CHECK_OK(map.finish());
  return line;
}

// [width, height], or what follows the picture.
Status read_size(const YamlNode& node, InputSection& section) {
  if (auto map = node.map()) {
    if (map->optional("height").present()) {
      TIDELINE_TRY(section.follow, read_line_size(*map));
      return {};
    }
    FollowSize follow;
    TIDELINE_TRY(follow.shortest, read_side(map->required("shortest")));
    if (const YamlNode multiple = map->optional("multiple"); multiple.present()) {
      TIDELINE_TRY(follow.multiple, read_side(multiple));
    }
    TIDELINE_TRY(follow.longest, read_side(map->required("longest")));
    TIDELINE_CHECK_OK(map->finish());
    section.follow = follow;
    return {};
  }
  TIDELINE_TRY(const std::vector<YamlNode> sides, node.list());
  if (sides.size() != 2) return node.error(fmt::format("expected [width, height], found {} numbers", sides.size()));
  TIDELINE_TRY(section.width, read_side(sides[0]));
  TIDELINE_TRY(section.height, read_side(sides[1]));
  return {};
}

// What both formats must satisfy; the message is put behind the place where it was found.
// Returns whether it lists the size.
Result<bool> read_from_model(const YamlNode& node) {
  if (!node.present()) return false;
  constexpr std::array<std::string_view, 4> kStated{"size", "resize", "channels", "mean"};
  TIDELINE_TRY(const std::vector<YamlNode> words, node.list());
  bool has_size = false;
  for (const YamlNode& word : words) {
    TIDELINE_TRY(const std::size_t position, read_word(word, kStated, kStated.size()));
    has_size = has_size || position == 0;
  }
  return has_size;
}

Result<std::string> find_problem(const InputSection& section) {
  const auto side_is_wrong = [](std::int64_t side) { return side < 1 || side > limits::kImageSideMax; };
  if (section.follow) {
    const FollowSize& follow = *section.follow;
    if (side_is_wrong(follow.shortest) || side_is_wrong(follow.longest) || side_is_wrong(follow.multiple))
      return fmt::format("sizes must be from 1 to {}", limits::kImageSideMax);
    if (follow.min_width > follow.longest) return std::string("size.max_width must be at least size.min_width");
    if (follow.is_line() && section.resize != ResizeMode::kStretch)
      return std::string("with size.height the image keeps its proportions: remove `resize`");
    if (!follow.is_line() && (follow.longest < follow.shortest || follow.longest % follow.multiple != 0))
      return std::string("size.longest must be at least size.shortest and a multiple of size.multiple");
  } else if (side_is_wrong(section.width) || side_is_wrong(section.height))
    return fmt::format("size must be [width, height], each from 1 to {}", limits::kImageSideMax);
  if (section.crop && !(*section.crop >= kCropShareMin && *section.crop <= 1))
    return fmt::format("crop must be from {} to 1", kCropShareMin);
  if (section.crop && (section.follow || section.resize == ResizeMode::kLetterbox))
    return std::string("crop needs a size of [width, height], and `resize: crop` or `stretch`");
  if (!section.crop && section.crop_rounding != CropRounding::kDown) return std::string("crop_rounding needs `crop`");
  for (std::uint32_t c = 0; c < section.channel_count(); ++c) {
    if (!std::isfinite(section.mean[c]) || std::abs(section.mean[c]) > 1e6f) return std::string("mean must lie within +-1e6");
    if (!std::isfinite(section.std[c]) || section.std[c] < 1e-6f || section.std[c] > 1e6f)
      return std::string("std must lie between 1e-6 and 1e6");
  }
  if (section.batch < 1 || section.batch > limits::kInputBatchMax)
    return fmt::format("batch must be from 1 to {}", limits::kInputBatchMax);
  if (section.batch > 1 && section.follow)
    return std::string("the images of a batch must have one size: set size to [width, height]");
  if (section.batch > 1 && std::uint64_t{section.batch} * section.width * section.height > limits::kImagePixelsMax)
    return fmt::format("the images of a batch have more than {} pixels together", limits::kImagePixelsMax);
  if (section.tensor.size() > limits::kNameBytesMax)
    return fmt::format("the tensor's name is longer than {} bytes", limits::kNameBytesMax);
  if (!is_utf8(section.tensor)) return std::string("the tensor's name is not UTF-8");
  return std::string();
}

}  // namespace

std::string_view to_string(InputStep step) {
  const auto index = static_cast<std::size_t>(step);
  return index < kSteps.size() ? kSteps[index] : "unknown";
}

InputSection::Size InputSection::size_for(std::uint32_t picture_width, std::uint32_t picture_height) const {
  if (!follow) return {width, height};
  if (follow->is_line()) {
    const double wide = std::round(1.0 * picture_width * follow->shortest / picture_height);
    return {static_cast<std::uint32_t>(std::clamp<double>(wide, 1, follow->longest)), follow->shortest};
  }
  const std::uint32_t shorter = std::min(picture_width, picture_height);
  const std::uint32_t longer = std::max(picture_width, picture_height);
  const double scale = std::min(static_cast<double>(follow->shortest) / shorter, static_cast<double>(follow->longest) / longer);
  const auto side = [&](std::uint32_t old) {
    const double multiples = std::round(old * scale / follow->multiple);
    return static_cast<std::uint32_t>(std::clamp(multiples * follow->multiple, 1.0 * follow->multiple, 1.0 * follow->longest));
  };
  return {side(picture_width), side(picture_height)};
}

InputSection::Size InputSection::padded_size_for(std::uint32_t picture_width, std::uint32_t picture_height) const {
  Size size = size_for(picture_width, picture_height);
  if (follow) size.width = std::max(size.width, follow->min_width);
  return size;
}

Result<InputSection> read_input_section(const YamlNode& node) {
  TIDELINE_TRY(YamlMap map, node.map());
  InputSection section;
  TIDELINE_TRY(section.tensor, map.optional("tensor").text_or(""));
  TIDELINE_TRY(section.encoding, read_word(map.optional("encoding"), kEncodings, ImageEncoding::kAny));
  TIDELINE_TRY(section.orientation, read_word(map.optional("orientation"), kOrientations, Orientation::kAuto));
  const YamlNode decode = map.optional("decode");
  TIDELINE_TRY(section.decode, read_word(decode, kDecodes, DecodeMode::kFull));
  if (section.decode == DecodeMode::kScaled && section.encoding == ImageEncoding::kPng)
    return decode.error("only a JPEG can be decoded at a smaller size, but `encoding` is png");
  TIDELINE_TRY(const bool states_size, read_from_model(map.optional(kFromModelKey)));
  const YamlNode size = states_size ? map.optional("size") : map.required("size");
  TIDELINE_TRY(section.resize, read_word(map.optional("resize"), kResizes, ResizeMode::kStretch));
  if (const YamlNode crop = map.optional("crop"); crop.present()) {
    TIDELINE_TRY(section.crop, crop.number());
  }
  TIDELINE_TRY(section.crop_rounding, read_word(map.optional("crop_rounding"), kCropRoundings, CropRounding::kDown));
  TIDELINE_TRY(section.filter, read_word(map.optional("filter"), kFilters, ResizeFilter::kBilinear));
  TIDELINE_TRY(section.channels, read_word(map.optional("channels"), kChannels, ChannelOrder::kRgb));
  const YamlNode mean = map.optional("mean"), std = map.optional("std");
  TIDELINE_CHECK_OK(read_per_channel(mean, section.channel_count(), section.mean));
  TIDELINE_CHECK_OK(read_per_channel(std, section.channel_count(), section.std));
  TIDELINE_TRY(section.layout, read_word(map.optional("layout"), kLayouts, ImageLayout::kNchw));
  TIDELINE_CHECK_OK(read_pad(map.optional("pad"), section));
  const YamlNode align = map.optional("align");
  TIDELINE_TRY(section.align, read_word(align, kAligns, Align::kCentre));
  if (align.present() && section.resize != ResizeMode::kLetterbox) return align.error("only 'resize: letterbox' aligns");
  const YamlNode batch = map.optional("batch");
  TIDELINE_TRY(const std::int64_t pictures, batch.integer_or(1));
  if (pictures < 1 || pictures > limits::kInputBatchMax)
    return batch.error(fmt::format("expected 1 to {} images", limits::kInputBatchMax));
  section.batch = static_cast<std::uint32_t>(pictures);
  TIDELINE_CHECK_OK(map.finish());

  if (size.present())
    TIDELINE_CHECK_OK(read_size(size, section));
  else
    section.width = section.height = 1;
  TIDELINE_TRY(const std::string problem, find_problem(section));
  if (!problem.empty()) return node.error(problem);
  const std::size_t channels = section.channel_count();
  if (const std::string wrong =
          normalisation_problem(std::span(section.mean).first(channels), std::span(section.std).first(channels));
      !wrong.empty())
    return (mean.present() ? mean : std).error(wrong);
  return section;
}

std::string write_input_section(const InputSection& section) {
  const std::size_t channels = section.channel_count();
  nlohmann::json json{{"tensor", section.tensor},
                      {"encoding", kEncodings[static_cast<std::size_t>(section.encoding)]},
                      {"size", {section.width, section.height}},
                      {"resize", kResizes[static_cast<std::size_t>(section.resize)]},
                      {"channels", kChannels[static_cast<std::size_t>(section.channels)]},
                      {"mean", std::vector<float>(section.mean.begin(), section.mean.begin() + channels)},
                      {"std", std::vector<float>(section.std.begin(), section.std.begin() + channels)},
                      {"layout", kLayouts[static_cast<std::size_t>(section.layout)]}};
  // Written only where they say something, so that packages without them stay as they were.
  if (section.resize == ResizeMode::kLetterbox) {
    json["pad"] = std::vector<int>(section.pad.begin(), section.pad.begin() + channels);
    json["align"] = kAligns[static_cast<std::size_t>(section.align)];
  }
  if (section.orientation != Orientation::kAuto)
    json["orientation"] = kOrientations[static_cast<std::size_t>(section.orientation)];
  if (section.crop) json["crop"] = *section.crop;
  if (section.crop_rounding == CropRounding::kEven) json["crop_rounding"] = kCropRoundings[1];
  if (section.filter == ResizeFilter::kBicubic) json["filter"] = kFilters[1];
  if (section.decode == DecodeMode::kScaled) json["decode"] = kDecodes[1];
  if (section.follow && section.follow->is_line())
    json["size"] = {
        {"height", section.follow->shortest}, {"min_width", section.follow->min_width}, {"max_width", section.follow->longest}};
  else if (section.follow)
    json["size"] = {
        {"shortest", section.follow->shortest}, {"multiple", section.follow->multiple}, {"longest", section.follow->longest}};
  if (section.batch > 1) json["batch"] = section.batch;
  if (section.dtype != DType::kFloat32) json["dtype"] = to_string(section.dtype);
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

std::string write_input_structure(InputSection section) {
  if (section.orientation == Orientation::kAsStored) section.orientation = Orientation::kAuto;
  return write_input_section(section);
}

namespace {

template <typename Enum>
Status read_json_word(JsonMap& map, std::string_view key, std::span<const std::string_view> words, Enum& value) {
  TIDELINE_TRY(const std::string word, map.text(key));
  const std::size_t index = index_of(words, word);
  if (index == words.size())
    return map.error(key, fmt::format("expected {}, found '{}'", fmt::join(words, ", "), printable(word)));
  value = static_cast<Enum>(index);
  return {};
}

Status read_json_numbers(JsonMap& map, std::string_view key, std::uint32_t channels, std::array<float, 3>& values) {
  TIDELINE_TRY(const std::vector<double> numbers, map.numbers(key));
  if (numbers.size() != channels) return map.error(key, fmt::format("expected {} numbers, found {}", channels, numbers.size()));
  for (std::size_t i = 0; i < numbers.size(); ++i) values[i] = static_cast<float>(numbers[i]);
  return {};
}

Status read_json_size(JsonMap& map, const nlohmann::json& json, InputSection& section) {
  if (json.contains("size") && json["size"].is_object()) {
    TIDELINE_TRY(const nlohmann::json* object, map.object("size"));
    JsonMap sizes(*object, "input section", "size");
    FollowSize follow;
    using Keys = std::vector<std::pair<const char*, std::uint32_t*>>;
    const Keys keys = sizes.has("height")
                          ? Keys{{"height", &follow.shortest}, {"min_width", &follow.min_width}, {"max_width", &follow.longest}}
                          : Keys{{"shortest", &follow.shortest}, {"multiple", &follow.multiple}, {"longest", &follow.longest}};
    for (const auto& [key, value] : keys) {
      TIDELINE_TRY(const std::int64_t side, sizes.integer(key, 1, limits::kImageSideMax));
      *value = static_cast<std::uint32_t>(side);
    }
    TIDELINE_CHECK_OK(sizes.finish());
    section.follow = follow;
    return {};
  }
  TIDELINE_TRY(const std::vector<double> size, map.numbers("size", {.min = 1, .max = limits::kImageSideMax}));
  if (size.size() != 2 || size[0] != std::floor(size[0]) || size[1] != std::floor(size[1]))
    return map.error("size", "expected [width, height]");
  section.width = static_cast<std::uint32_t>(size[0]);
  section.height = static_cast<std::uint32_t>(size[1]);
  return {};
}

}  // namespace

Result<InputSection> parse_input_section_json(std::string_view text) {
  TIDELINE_TRY(const nlohmann::json json, parse_json(text, "input section"));
  if (!json.is_object()) return Error{ErrorCode::kInvalidArgument, "input section: expected an object"};
  JsonMap map(json, "input section", "");
  InputSection section;
  TIDELINE_TRY(section.tensor, map.text("tensor"));
  TIDELINE_CHECK_OK(read_json_word(map, "encoding", kEncodings, section.encoding));
  TIDELINE_CHECK_OK(read_json_word(map, "resize", kResizes, section.resize));
  TIDELINE_CHECK_OK(read_json_word(map, "channels", kChannels, section.channels));
  TIDELINE_CHECK_OK(read_json_word(map, "layout", kLayouts, section.layout));
  if (map.has("orientation")) TIDELINE_CHECK_OK(read_json_word(map, "orientation", kOrientations, section.orientation));
  if (map.has("decode")) TIDELINE_CHECK_OK(read_json_word(map, "decode", kDecodes, section.decode));
  if (map.has("crop")) {
    TIDELINE_TRY(section.crop, map.number("crop"));
  }
  if (map.has("crop_rounding")) TIDELINE_CHECK_OK(read_json_word(map, "crop_rounding", kCropRoundings, section.crop_rounding));
  if (map.has("filter")) TIDELINE_CHECK_OK(read_json_word(map, "filter", kFilters, section.filter));
  TIDELINE_CHECK_OK(read_json_size(map, json, section));
  TIDELINE_CHECK_OK(read_json_numbers(map, "mean", section.channel_count(), section.mean));
  TIDELINE_CHECK_OK(read_json_numbers(map, "std", section.channel_count(), section.std));
  if (section.resize == ResizeMode::kLetterbox) {
    TIDELINE_CHECK_OK(read_json_word(map, "align", kAligns, section.align));
    TIDELINE_TRY(const std::vector<double> pad, map.numbers("pad", {.min = 0, .max = 255}));
    if (pad.size() != section.channel_count()) return map.error("pad", "must have one number per channel");
    for (std::size_t i = 0; i < pad.size(); ++i) section.pad[i] = static_cast<std::uint8_t>(pad[i]);
  }
  if (map.has("batch")) {
    TIDELINE_TRY(const std::int64_t batch, map.integer("batch", 2, limits::kInputBatchMax));
    section.batch = static_cast<std::uint32_t>(batch);
  }
  if (map.has("dtype")) {
    TIDELINE_TRY(const std::string dtype, map.text("dtype"));
    section.dtype = dtype_from(dtype);
    if (std::find(kTypes.begin(), kTypes.end(), section.dtype) == kTypes.end())
      return map.error("dtype", "must be float32, float16 or uint8");
  }
  TIDELINE_CHECK_OK(map.finish());
  TIDELINE_TRY(const std::string problem, find_problem(section));
  if (!problem.empty()) return Error{ErrorCode::kInvalidArgument, fmt::format("input section: {}", problem)};
  return section;
}

}  // namespace tideline
