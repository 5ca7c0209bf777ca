#include "models/output/result_type.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/text.h"

namespace tideline {
namespace {

constexpr std::array<std::string_view, 6> kResultTypeNames{"values", "classes", "boxes", "masks", "embeddings", "text"};
// More than any model has outputs; bounds the search for repeated names.
constexpr std::size_t kResultSectionsMax = 1024;

Result<ResultSection> read_result_section(const YamlNode& item) {
  TIDELINE_TRY(YamlMap map, item.map());
  const YamlNode tensor = map.optional("tensor");
  const YamlNode type = map.required("type");
  TIDELINE_CHECK_OK(map.finish());
  ResultSection section;
  TIDELINE_TRY(section.tensor, tensor.text_or(""));
  if (section.tensor.size() > limits::kNameBytesMax) return tensor.error("the name of an output is too long");
  TIDELINE_TRY(const std::string word, type.text());
  const auto found = std::ranges::find(kResultTypeNames, word);
  if (found == kResultTypeNames.end())
    return type.error(fmt::format("expected classes, values, masks, embeddings or text, found '{}'", printable(word)));
  section.type = static_cast<ResultType>(found - kResultTypeNames.begin());
  if (section.type == ResultType::kBoxes)
    return type.error("boxes must be decoded before they can be compared: add the step `boxes` to the output section instead");
  return section;
}

}  // namespace

std::string_view to_string(ResultType type) { return kResultTypeNames[static_cast<std::size_t>(type)]; }

Result<std::vector<ResultSection>> read_result_sections(const YamlNode& node) {
  TIDELINE_TRY(const std::vector<YamlNode> items, node.list());
  if (items.empty()) return node.error("an empty list: remove results, or give a type, as in [{type: classes}]");
  if (items.size() > kResultSectionsMax) return node.error(fmt::format("more than {} results", kResultSectionsMax));
  std::vector<ResultSection> sections;
  for (const YamlNode& item : items) {
    TIDELINE_TRY(ResultSection section, read_result_section(item));
    if (std::ranges::count(sections, section.tensor, &ResultSection::tensor) > 0)
      return item.error(section.tensor.empty() ? "only one entry may leave out `tensor`"
                                               : fmt::format("the output '{}' appears twice", printable(section.tensor)));
    sections.push_back(std::move(section));
  }
  return sections;
}

SameRule same_rule(const ResultParts& parts) {
  if (parts.empty() || std::ranges::count(parts, parts[0].type, &ResultPart::type) != std::ssize(parts)) return {};
  const ResultPart& first = parts[0];
  switch (first.type) {
    case ResultType::kClasses:
      if (parts.size() > 1) break;
      return first.tensor == 0 ? SameRule{SameBy::kBestClass} : SameRule{SameBy::kFirstClass, first.ranks};
    case ResultType::kBoxes: return {SameBy::kBoxes};
    case ResultType::kMasks: return {SameBy::kMasks};
    case ResultType::kEmbeddings: return {SameBy::kEmbeddings};
    case ResultType::kText: return {parts.size() == 1 ? SameBy::kText : SameBy::kNumbers};
    case ResultType::kValues: break;
  }
  return {};
}

ResultParts parts_of(const SameRule& rule, std::size_t tensors) {
  const auto each_as = [tensors](ResultType type) {
    ResultParts parts;
    for (std::size_t i = 0; i < tensors; ++i) parts.push_back({.name = {}, .type = type, .tensor = i});
    return parts;
  };
  switch (rule.by) {
    case SameBy::kBestClass: return each_as(ResultType::kClasses);
    case SameBy::kFirstClass:
      if (tensors != 2) break;
      return {{.name = {}, .type = ResultType::kClasses, .tensor = 1, .ranks = rule.classes}};
    case SameBy::kBoxes: return each_as(ResultType::kBoxes);
    case SameBy::kMasks: return each_as(ResultType::kMasks);
    case SameBy::kEmbeddings: return each_as(ResultType::kEmbeddings);
    case SameBy::kText:
      if (tensors == 0) break;
      return {{.name = {}, .type = ResultType::kText, .tensor = tensors - 1}};
    case SameBy::kNumbers: break;
  }
  return each_as(ResultType::kValues);
}

}  // namespace tideline
