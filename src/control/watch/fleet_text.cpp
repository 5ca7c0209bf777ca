#include "control/watch/fleet_text.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/site/yaml_lists.h"
#include "core/yaml_edit/yaml_edit.h"

namespace tideline::watch {
namespace {

Keys keys_of_node(const YamlNode& node) {
  Keys keys;
  if (const auto map = node.map())
    for (const auto& [key, value] : map->entries()) keys[key] = flow_yaml(value);
  return keys;
}

}  // namespace

Keys keys_of(const std::string& yaml) {
  const auto root = parse_yaml(yaml, "");
  return root ? keys_of_node(*root) : Keys();
}

std::string map_yaml(const Keys& keys) {
  std::vector<std::string> parts;
  for (const auto& [key, value] : keys) parts.push_back(fmt::format("{}: {}", key, value));
  return fmt::format("{{{}}}", fmt::join(parts, ", "));
}

std::string value_of(const Keys& keys, const std::string& key) {
  const auto found = keys.find(key);
  return found == keys.end() ? "" : found->second;
}

std::string text_of(const Keys& keys, const std::string& key) {
  const auto node = parse_yaml(value_of(keys, key), "");
  if (!node) return "";
  const auto text = node->text();
  return text ? *text : "";
}

std::string FleetText::sinks_key() const { return keys_of(text_).contains("answers") ? "answers" : "events"; }

std::vector<Keys> FleetText::entries(const std::string& list) const {
  std::vector<Keys> all;
  const auto root = parse_yaml(text_, file_);
  if (!root) return all;
  auto map = root->map();
  if (!map) return all;
  if (const auto nodes = map->optional(list).list())
    for (const YamlNode& node : *nodes) all.push_back(keys_of_node(node));
  return all;
}

std::optional<std::size_t> FleetText::find(const std::string& list, const std::string& name) const {
  const std::vector<Keys> all = entries(list);
  for (std::size_t i = 0; i < all.size(); ++i)
    if (text_of(all[i], "name") == name) return i;
  return std::nullopt;
}

Status FleetText::set(const std::string& list, std::size_t index, const std::vector<std::string>& path,
                      const std::optional<std::string>& value) {
  std::string present = map_yaml(entries(list).at(index));
  for (const std::string& key : path) present = value_of(keys_of(present), key);
  if (present == (value ? value_of(keys_of("{value: " + *value + "}"), "value") : "") && present.empty() != value.has_value())
    return {};
  std::vector<std::string> whole{list, std::to_string(index)};
  whole.insert(whole.end(), path.begin(), path.end());
  TIDELINE_TRY(text_, edit_yaml(text_, file_, whole, value));
  return {};
}

Status FleetText::append(const std::string& list, std::string_view entry) {
  TIDELINE_TRY(std::string longer, site::append_entry(text_, list, entry));
  TIDELINE_CHECK_OK(parse_yaml(longer, file_));
  text_ = std::move(longer);
  return {};
}

Status FleetText::remove(const std::string& list, std::size_t index) {
  TIDELINE_TRY(std::string shorter, site::remove_entry(text_, list, index));
  std::vector<Keys> expected = entries(list);
  expected.erase(expected.begin() + static_cast<std::ptrdiff_t>(index));
  if (!parse_yaml(shorter, file_) || FleetText(shorter, file_).entries(list) != expected)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("{}: cannot remove an entry of `{}` alone, because of an alias or the file's layout: edit the file",
                             file_, list)};
  text_ = std::move(shorter);
  return {};
}

}  // namespace tideline::watch
