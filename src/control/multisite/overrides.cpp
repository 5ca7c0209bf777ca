#include "control/multisite/overrides.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include <fmt/ranges.h>

#include "core/base/yaml.h"
#include "core/yaml_edit/yaml_edit.h"

namespace tideline::multisite {
namespace {

using YamlChildren = std::map<std::string, YamlNode>;

// The keys of a map, or the positions of a list. Nothing for a value.
std::optional<YamlChildren> children_of(const YamlNode& node) {
  YamlChildren children;
  if (const auto map = node.map()) {
    for (const auto& [key, value] : map->entries()) children.emplace(key, value);
    return children;
  }
  const auto list = node.list();
  if (!list) return std::nullopt;
  for (std::size_t i = 0; i < list->size(); ++i) children.emplace(std::to_string(i), (*list)[i]);
  return children;
}

// Of a list of steps: the name of each.
std::vector<std::string> step_names(const std::vector<YamlNode>& list) {
  std::vector<std::string> names;
  for (const YamlNode& step : list) {
    const auto map = step.map();
    names.push_back(map && !map->entries().empty() ? map->entries().front().first + ":" : flow_yaml(step));
  }
  return names;
}

// Whether their parts correspond: maps by key, and lists by position if they have the same steps.
bool have_same_parts(const YamlNode& one, const YamlNode& other) {
  if (one.map() && other.map()) return true;
  const auto left = one.list(), right = other.list();
  return left && right && step_names(*left) == step_names(*right);
}

// The steps of another family of models are in other positions.
std::optional<std::string> position_of_step(const YamlNode& own, const std::string& position, const YamlNode& next) {
  const std::vector<std::string> own_names = step_names(*own.list()), names = step_names(*next.list());
  if (own_names == names) return position;
  const auto found = std::ranges::find(names, own_names[std::stoul(position)]);
  return found == names.end() ? std::nullopt : std::optional(std::to_string(found - names.begin()));
}

// A site's `labels` name the classes in the order of the version that it was sent, and the next one may have another. So its
// names follow those that they have replaced. `sent` and `coming` are null without the key.
Result<std::string> carried_labels(const YamlNode* sent, const YamlNode& own, const YamlNode* coming) {
  const auto text = [](const YamlNode* node) { return node != nullptr ? flow_yaml(*node) : ""; };
  const bool is_file = sent != nullptr && !sent->list() && text(sent).contains('.');
  if (text(sent) == text(coming) && !is_file) return flow_yaml(own);
  if (sent == nullptr || coming == nullptr || !sent->list() || !coming->list() || !own.list() ||
      own.list()->size() != sent->list()->size())
    return Error{ErrorCode::kInvalidArgument,
                 "the site's own `labels` may not fit the classes of the new version: undo that edit"};
  const std::vector<YamlNode> old_names = *sent->list(), own_names = *own.list();
  std::map<std::string, std::string> renamed;
  for (std::size_t i = 0; i < old_names.size(); ++i) renamed.emplace(flow_yaml(old_names[i]), flow_yaml(own_names[i]));
  std::vector<std::string> names;
  for (const std::vector<YamlNode> new_names = *coming->list(); const YamlNode& name : new_names)
    names.push_back(renamed.try_emplace(flow_yaml(name), flow_yaml(name)).first->second);
  return fmt::format("[{}]", fmt::join(names, ", "));
}

const YamlNode* child_named(const YamlChildren& children, const std::string& key) {
  return children.contains(key) ? &children.at(key) : nullptr;
}

struct OverrideMerge {
  std::string text;
  std::string name;

  // REQUIRES: have_same_parts(base, own), and `next` is a map if they are, or else a list.
  Status merge(const YamlNode& base, const YamlNode& own, const YamlNode& next, const std::vector<std::string>& path) {
    const YamlChildren sent = *children_of(base), kept = *children_of(own), coming = *children_of(next);
    std::set<std::string> keys;
    for (const YamlChildren* children : {&sent, &kept})
      for (const auto& [key, value] : *children) keys.insert(key);
    for (const std::string& key : keys) {
      const auto flow = [&](const YamlChildren& children) {
        return children.contains(key) ? std::optional(flow_yaml(children.at(key))) : std::nullopt;
      };
      if (flow(sent) == flow(kept)) continue;
      const std::optional<std::string> target = own.list() ? position_of_step(own, key, next) : key;
      if (!target) return Error{ErrorCode::kInvalidArgument, "the new version has no step for the site's own " + *flow(kept)};
      std::vector<std::string> inner = path;
      inner.push_back(*target);
      if (key == "labels" && kept.contains(key)) {
        TIDELINE_TRY(const std::string labels, carried_labels(child_named(sent, key), kept.at(key), child_named(coming, key)));
        TIDELINE_TRY(text, edit_yaml(text, name, inner, labels));
      } else if (sent.contains(key) && kept.contains(key) && coming.contains(*target) &&
                 have_same_parts(sent.at(key), kept.at(key)) &&
                 (kept.at(key).map() ? coming.at(*target).map().has_value() : coming.at(*target).list().has_value())) {
        TIDELINE_CHECK_OK(merge(sent.at(key), kept.at(key), coming.at(*target), inner));
      } else if (kept.contains(key) || coming.contains(key)) {
        TIDELINE_TRY(text, edit_yaml(text, name, inner, flow(kept)));
      }
    }
    return {};
  }
};

}  // namespace

Result<std::string> with_overrides(const std::string& base, const std::string& own, std::string next, const std::string& name) {
  TIDELINE_TRY(const YamlNode sent, parse_yaml(base, name));
  TIDELINE_TRY(const YamlNode kept, parse_yaml(own, name));
  TIDELINE_TRY(const YamlNode coming, parse_yaml(next, name));
  for (const YamlNode* root : {&sent, &kept, &coming}) TIDELINE_CHECK_OK(root->map());
  OverrideMerge merged{std::move(next), name};
  TIDELINE_CHECK_OK(merged.merge(sent, kept, coming, {}));
  return merged.text;
}

}  // namespace tideline::multisite
