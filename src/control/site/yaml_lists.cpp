#include "control/site/yaml_lists.h"

#include <algorithm>
#include <optional>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/text.h"

namespace tideline::site {
namespace {

bool has_content(std::string_view line) {
  const std::size_t first = line.find_first_not_of(" \t\r");
  return first != std::string_view::npos && line[first] != '#';
}

std::vector<std::string> lines_of(std::string_view text) {
  if (text.ends_with('\n')) text.remove_suffix(1);
  return split(text, '\n');
}

}  // namespace

std::string yaml_string(std::string_view text) {
  return nlohmann::json(text).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

Result<std::string> append_entry(std::string_view yaml, std::string_view key, std::string_view entry) {
  constexpr std::size_t kEntryIndent = 2;
  std::vector<std::string> lines = lines_of(yaml);
  const std::string heading = fmt::format("{}:", key);
  auto last = std::ranges::find_if(lines, [&](const std::string& line) { return line.starts_with(heading); });
  if (last == lines.end()) last = lines.insert(last, heading);
  if (last->starts_with(heading + " []")) last->erase(heading.size(), 3);
  if (has_content(last->substr(heading.size())))
    return Error{ErrorCode::kInvalidArgument, fmt::format("cannot add to `{}`: write each of its entries behind a dash", key)};
  std::optional<std::size_t> indent;
  for (auto line = last + 1; line != lines.end(); ++line) {
    if (!has_content(*line)) continue;
    if (!line->starts_with(' ') && !line->starts_with('-')) break;
    if (!indent) indent = line->find_first_not_of(' ');
    last = line;
  }
  for (const std::string& line : lines_of(entry))
    last = lines.insert(last + 1, std::string(indent.value_or(kEntryIndent), ' ') + line.substr(kEntryIndent));
  return fmt::format("{}\n", fmt::join(lines, "\n"));
}

Result<std::string> remove_entry(std::string_view yaml, std::string_view key, std::size_t index) {
  std::vector<std::string> lines = lines_of(yaml);
  const std::string heading = fmt::format("{}:", key);
  const auto head = std::ranges::find_if(lines, [&](const std::string& line) { return line.starts_with(heading); });
  // The first line of each entry, and the one behind its last.
  std::vector<std::pair<std::ptrdiff_t, std::ptrdiff_t>> entries;
  std::optional<std::size_t> indent;
  const bool has_dashes = head != lines.end() && !has_content(head->substr(heading.size()));
  for (auto line = has_dashes ? head + 1 : lines.end(); line != lines.end(); ++line) {
    if (!has_content(*line)) continue;
    if (!line->starts_with(' ') && !line->starts_with('-')) break;
    const std::size_t first = line->find_first_not_of(' ');
    if (!indent) indent = first;
    if (first == indent && (*line)[first] == '-') entries.emplace_back(line - lines.begin(), 0);
    if (!entries.empty()) entries.back().second = line - lines.begin() + 1;
  }
  if (index >= entries.size())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("cannot remove from `{}`: write each of its entries behind a dash", key)};
  if (entries.size() == 1) head->insert(heading.size(), " []");
  lines.erase(lines.begin() + entries[index].first, lines.begin() + entries[index].second);
  return fmt::format("{}\n", fmt::join(lines, "\n"));
}

}  // namespace tideline::site
