#include "models/stated/stated_input.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/first_release.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/yaml_edit/yaml_edit.h"

namespace tideline {
namespace {

using Size = std::array<std::uint32_t, 2>;

// Of the first input that is an image of one size.
std::optional<Size> fixed_size(const ModelOutline& outline) {
  const auto is_colour = [](std::int64_t dim) { return dim == 1 || dim == 3; };
  const auto is_side = [](std::int64_t dim) { return dim > 4 && dim <= limits::kImageSideMax; };
  for (const TensorSpec& input : outline.inputs)
    for (const std::size_t height : {2, 1}) {
      const std::vector<std::int64_t>& dims = input.shape;
      if (dims.size() == 4 && is_colour(dims[height == 2 ? 1 : 3]) && is_side(dims[height]) && is_side(dims[height + 1]))
        return Size{static_cast<std::uint32_t>(dims[height + 1]), static_cast<std::uint32_t>(dims[height])};
    }
  return std::nullopt;
}

YamlNode input_of(const std::string& yaml) {
  const auto root = parse_first_yaml(yaml, "");
  auto map = root ? root->map() : root.error();
  return map ? map->optional("input") : YamlNode(nullptr, "");
}

}  // namespace

std::optional<Size> stated_size(const decltype(ModelOutline::metadata)& metadata) {
  // "[640, 640]" or "640": height, width.
  const auto entry = metadata.find("imgsz");
  if (entry == metadata.end() || entry->second.empty()) return std::nullopt;
  const auto node = parse_yaml(entry->second, "imgsz");
  if (!node) return std::nullopt;
  std::vector<std::int64_t> sides;
  if (const auto one = node->integer())
    sides = {*one, *one};
  else if (const auto list = node->list(); list && list->size() == 2)
    for (const YamlNode& item : *list) sides.push_back(item.integer() ? *item.integer() : 0);
  if (sides.size() != 2 || std::ranges::min(sides) < 1 || std::ranges::max(sides) > limits::kImageSideMax) return std::nullopt;
  return Size{static_cast<std::uint32_t>(sides[1]), static_cast<std::uint32_t>(sides[0])};
}

InputGroups groups_of(const InputSection& section) {
  const auto list = [](const auto& values) { return fmt::format("[{}]", fmt::join(values, ", ")); };
  InputGroups groups;
  if (section.width > 0) groups["size"] = {{"size", list(Size{section.width, section.height})}};
  // A letterbox has settings that no file states.
  if (section.resize != ResizeMode::kLetterbox && !section.follow) {
    InputKeys& keys = groups["resize"] = {{"resize", section.resize == ResizeMode::kCrop ? "crop" : "stretch"}};
    if (section.crop) keys["crop"] = fmt::format("{}", *section.crop);
    if (section.crop_rounding == CropRounding::kEven) keys["crop_rounding"] = "even";
    if (section.filter == ResizeFilter::kBicubic) keys["filter"] = "bicubic";
  }
  if (section.channels == ChannelOrder::kGrey) return groups;
  groups["channels"] = {{"channels", section.channels == ChannelOrder::kRgb ? "rgb" : "bgr"}};
  groups["mean"] = {{"mean", list(section.mean)}, {"std", list(section.std)}};
  return groups;
}

InputGroups stated_input(const ModelOutline& outline, const StatedModel& stated) {
  const HubPreparation hub = stated.hub.preparation.value_or(HubPreparation());
  const Size size = fixed_size(outline).value_or(stated_size(outline.metadata).value_or(hub.size.value_or(Size())));
  InputGroups groups = groups_of({.width = size[0],
                                  .height = size[1],
                                  .follow = hub.follow,
                                  .resize = hub.resize,
                                  .crop = hub.crop,
                                  .crop_rounding = hub.crop_rounding,
                                  .filter = hub.filter,
                                  .channels = hub.order,
                                  .mean = hub.mean,
                                  .std = hub.std});
  if (!stated.hub.preparation) std::erase_if(groups, [](const auto& group) { return group.first != "size"; });
  if (!hub.has_values) groups.erase("mean");
  return groups;
}

std::vector<std::string> taken_from_model(const std::string& yaml) {
  std::vector<std::string> words;
  if (yaml.find(kFromModelKey) == std::string::npos) return words;
  auto input = input_of(yaml).map();
  if (const auto list = input ? input->optional(kFromModelKey).list() : input.error())
    for (const YamlNode& word : *list) words.push_back(flow_yaml(word));
  return words;
}

Result<std::string> with_stated_input(std::string yaml, const std::string& name, const InputGroups& stated) {
  TIDELINE_TRY(YamlMap own, input_of(yaml).map());
  for (const std::string& word : taken_from_model(yaml)) {
    if (own.optional(word).present()) continue;
    if (!stated.contains(word))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("{0} takes `{1}` from the model's files, which do not state it: put the hub's config.json and "
                               "preprocessor_config.json beside the model, or write `{1}` into the input section",
                               printable(name, 400), word)};
    for (const auto& [key, value] : stated.at(word))
      if (!own.optional(key).present()) {
        TIDELINE_TRY(yaml, edit_yaml(yaml, name, {"input", key}, value));
      }
  }
  return edit_yaml(yaml, name, {"input", kFromModelKey}, std::nullopt);
}

}  // namespace tideline
