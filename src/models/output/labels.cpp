#include "models/output/labels.h"

#include <algorithm>
#include <array>
#include <map>
#include <optional>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/file_text.h"
#include "core/base/large_yaml.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "models/output/label_lines.h"
#include "models/output/label_table.h"
#include "models/output/label_text.h"
#include "models/output/output_section.h"

namespace tideline {
namespace {

using label_text::class_number;
using label_text::refusal;

constexpr std::array<std::string_view, 3> kKeys{"names", "id2label", "labels"};

Status check_label(std::string_view label) {
  if (label.size() > limits::kLabelBytesMax)
    return Error{ErrorCode::kInvalidArgument, fmt::format("a label is longer than {} bytes", limits::kLabelBytesMax)};
  if (!is_utf8(label)) return Error{ErrorCode::kInvalidArgument, "a label is not UTF-8: save the file as UTF-8"};
  return {};
}

using Numbered = std::map<std::size_t, std::string>;

// Numbers that begin later may count from 1, or leave out a background class.
constexpr std::string_view kLacksZero =
    "no label has the number 0; classes count from 0: give that one a name too, such as '0 none'";

Status add_label(Numbered& labels, std::size_t number, std::string label) {
  if (number >= limits::kLabelsMax)
    return Error{ErrorCode::kInvalidArgument, fmt::format("the class number {} is above {}", number, limits::kLabelsMax - 1)};
  if (!labels.emplace(number, std::move(label)).second)
    return Error{ErrorCode::kInvalidArgument, fmt::format("two labels have the number {}", number)};
  return {};
}

// A class that is left out goes by its number, as all do in a model without labels.
std::vector<std::string> in_order(const Numbered& labels) {
  std::vector<std::string> names;
  for (const auto& [number, label] : labels) {
    while (names.size() < number) names.push_back(std::to_string(names.size()));
    names.push_back(label);
  }
  return names;
}

Result<std::vector<std::string>> read_map(const YamlNode& node, const YamlMap& map) {
  const auto entries = map.entries();
  if (entries.size() > limits::kLabelsMax) return node.error(fmt::format("more than {} labels", limits::kLabelsMax));
  // A name may be a number too: {"7": 0, "car": 1}.
  std::size_t keys = 0, values = 0;
  for (const auto& [key, entry] : entries) {
    if (class_number(key)) ++keys;
    if (const auto text = entry.text(); text && class_number(*text)) ++values;
  }
  const bool names_first = values > keys;
  Numbered labels;
  for (const auto& [key, entry] : entries) {
    // Keras writes ["n01440764", "tench"] for each number.
    YamlNode value = entry;
    if (const auto list = entry.list(); list && !list->empty()) value = list->back();
    TIDELINE_TRY(std::string text, value.text());
    const std::string& written = names_first ? text : key;
    const auto number = class_number(written);
    if (!number) return value.error(fmt::format("expected the number of a class, found '{}'", printable(written)));
    std::string label = key;
    if (!names_first) label = std::move(text);
    if (const Status fits = check_label(label); !fits) return value.error(fits.error().message);
    if (const Status added = add_label(labels, *number, std::move(label)); !added) return value.error(added.error().message);
  }
  if (!labels.empty() && !labels.contains(0)) return node.error(std::string(kLacksZero));
  return in_order(labels);
}

// A filter on classes is typed with plain spaces, and would not match a name with a no-break space. Names in YAML and
// JSON, which programs write, stay exact.
std::string with_plain_spaces(std::string label) {
  constexpr std::string_view kNoBreakSpace = "\u00a0";
  for (std::size_t at = label.find(kNoBreakSpace); at != std::string::npos; at = label.find(kNoBreakSpace, at))
    label.replace(at, kNoBreakSpace.size(), " ");
  return label;
}

// By their numbers where each has one, else in the order of the file.
Result<std::vector<std::string>> read_classes(std::vector<NamedClass> classes, std::string_view name) {
  if (classes.size() > limits::kLabelsMax)
    return refusal(name, classes[limits::kLabelsMax].line, fmt::format("more than {} labels", limits::kLabelsMax));
  const bool has_numbers = std::all_of(classes.begin(), classes.end(), [](const NamedClass& each) { return each.number; });
  Numbered labels;
  for (std::size_t i = 0; i < classes.size(); ++i) {
    NamedClass& each = classes[i];
    if (const Status fits = check_label(each.name); !fits) return refusal(name, each.line, fits.error().message);
    if (each.name.find_first_of(std::string_view("\0\n", 2)) != std::string::npos)
      return refusal(name, each.line, "a label contains a line break or a zero byte: is a quote missing, or the file not UTF-8?");
    if (!has_numbers) each.number = i;
    if (const Status added = add_label(labels, *each.number, with_plain_spaces(std::move(each.name))); !added)
      return refusal(name, each.line, added.error().message);
  }
  if (!labels.empty() && !labels.contains(0)) return refusal(name, classes.front().line, kLacksZero);
  return in_order(labels);
}

// What other tools write around the names.
Result<std::vector<std::string>> read_document(const YamlNode& root) {
  auto map = root.map();
  if (!map) return read_labels(root);
  for (const std::string_view key : kKeys)
    if (const YamlNode found = map->optional(key); found.present()) return read_labels(found);
  return read_labels(root);
}

bool is_document(std::string_view text, std::string_view name) {
  const std::size_t start = text.find_first_not_of(" \t\n");
  if (start != std::string_view::npos && (text[start] == '{' || text[start] == '[')) return true;
  const std::string file = lower_case(name);
  if (file.ends_with(".yaml") || file.ends_with(".yml") || file.ends_with(".json")) return true;
  return text.starts_with("names:") || text.find("\nnames:") != std::string_view::npos;
}

Result<std::vector<std::string>> read_text(std::string_view text, std::string_view name) {
  if (is_document(text, name)) {
    TIDELINE_TRY(const YamlNode root, parse_large_yaml(text, name));
    return read_document(root);
  }
  if (const std::size_t fence = text.starts_with("```") ? 0 : text.find("\n```"); fence != std::string_view::npos)
    return refusal(name, 1 + static_cast<std::size_t>(std::count(text.begin(), text.begin() + fence + 1, '\n')),
                   "found a Markdown code fence (```): remove that line");
  if (auto items = classes_of_items(text)) return read_classes(std::move(*items), name);
  TIDELINE_TRY(std::vector<NamedClass> classes,
               is_label_table(text, name) ? classes_of_table(text, name) : classes_of_lines(text, name));
  return read_classes(std::move(classes), name);
}

}  // namespace

Result<std::vector<std::string>> read_labels(const YamlNode& node) {
  if (const auto map = node.map()) return read_map(node, *map);
  const auto items = node.list();
  if (!items) return node.error("expected a list of names, or a map such as {0: person, 1: car}");
  if (items->size() > limits::kLabelsMax) return node.error(fmt::format("more than {} labels", limits::kLabelsMax));
  std::vector<std::string> labels;
  for (const YamlNode& item : *items) {
    TIDELINE_TRY(std::string label, item.text());
    if (const Status fits = check_label(label); !fits) return item.error(fits.error().message);
    labels.push_back(std::move(label));
  }
  return labels;
}

Result<std::vector<std::string>> parse_labels(std::string_view file, std::string_view name) {
  std::string storage;
  TIDELINE_TRY(std::string_view text, text_of(file, name, storage));
  TIDELINE_TRY(std::vector<std::string> labels, read_text(text, name));
  if (std::all_of(labels.begin(), labels.end(), [](const std::string& label) { return label.empty(); }))
    return refusal(name, 1, "expected the names of the classes, found none");
  return labels;
}

}  // namespace tideline
