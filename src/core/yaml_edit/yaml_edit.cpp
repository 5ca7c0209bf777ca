#include "core/yaml_edit/yaml_edit.h"

#include <algorithm>
#include <map>

#include <fmt/ranges.h>
#include <yaml-cpp/yaml.h>

#include "core/base/check.h"
#include "core/base/text.h"
#include "core/base/yaml.h"

namespace tideline {
namespace {

using Path = std::vector<std::string>;
constexpr std::size_t kNowhere = std::string::npos;

// A key and its value, as offsets into the text.
struct Entry {
  std::size_t begin = 0;
  std::size_t colon = kNowhere;
  std::size_t end = 0;
  std::size_t next = 0;                    // what ends it: in a flow map, the comma or the brace
  std::vector<std::string> comments = {};  // before `end`
};

bool is_among(char c, std::string_view set) { return set.find(c) != kNowhere; }
std::size_t line_begin(const std::string& text, std::size_t at) { return at == 0 ? 0 : text.rfind('\n', at - 1) + 1; }
std::size_t line_end(const std::string& text, std::size_t at) { return std::min(text.find_first_of("\r\n", at), text.size()); }
std::string newline_of(const std::string& text) { return text.find("\r\n") == kNowhere ? "\n" : "\r\n"; }

std::size_t closing_quote(const std::string& text, std::size_t at) {
  const char quote = text[at];
  for (++at; at + 1 < text.size(); ++at) {
    if (quote == '"' ? text[at] == '\\' : text.compare(at, 2, "''") == 0)
      ++at;
    else if (text[at] == quote)
      break;
  }
  return at;
}

// The parser reports where a node begins, but not where it ends.
Entry scan_entry(const std::string& text, std::size_t begin, bool is_flow) {
  Entry entry{.begin = begin};
  const std::size_t key_column = begin - line_begin(text, begin);
  std::vector<std::string> comments;
  std::size_t at = begin, line = kNowhere;
  int depth = 0;
  for (char previous = ':'; at < text.size(); ++at) {
    const char c = text[at];
    if (c == '\n') line = at + 1;
    if (is_among(c, " \t\r\n")) continue;
    if (c == '#' && at > begin && is_among(text[at - 1], " \t\n")) {
      comments.push_back(text.substr(at, line_end(text, at) - at));
      at += comments.back().size() - 1;
      continue;
    }
    // The items of a block list may be in the column of its key.
    const bool is_outside = line != kNowhere && at - line + (c == '-' ? 1 : 0) <= key_column;
    if (depth == 0 && (is_flow ? is_among(c, ",}") : is_outside)) break;
    if (is_among(c, "\"'") && is_among(previous, ":,[{-")) at = closing_quote(text, at);
    if (is_among(c, "[{")) ++depth;
    if (is_among(c, "]}") && depth > 0) --depth;
    if (c == ':') entry.colon = std::min(entry.colon, at);
    entry.comments.insert(entry.comments.end(), comments.begin(), comments.end());
    comments.clear();
    entry.end = at + 1;
    previous = c;
  }
  entry.next = at;
  return entry;
}

void add_entry(std::string& text, const Entry& last, bool is_flow, const std::string& key, const std::string& value) {
  const bool is_plain = text.at(last.begin) != '"' && YAML::Load(key).IsScalar();
  const std::string entry = (is_plain ? key : '"' + key + '"') + ": " + value;
  if (is_flow)
    text.insert(last.end, ", " + entry);
  else
    text.insert(line_end(text, last.end), newline_of(text) + std::string(last.begin - line_begin(text, last.begin), ' ') + entry);
}

// Without a value, removes it.
void change_entry(std::string& text, const Entry& entry, const std::optional<std::string>& value) {
  const std::size_t line = line_begin(text, entry.begin);
  const std::string indent(text.find_first_not_of(' ', line) - line, ' '), newline = newline_of(text);
  if (value) {
    text.replace(entry.colon, entry.end - entry.colon, ": " + *value);
  } else {
    text.erase(entry.begin, text.find_first_not_of(' ', entry.end) - entry.begin);
    const std::size_t end = line_end(text, line);
    if (text.find_first_not_of(' ', line) >= end) text.erase(line, end - line + newline.size());
  }
  std::string comments;
  for (const std::string& comment : entry.comments) comments.append(indent).append(comment).append(newline);
  text.insert(line, comments);
}

void edit_map(std::string& text, const YAML::Node& map, const std::string& key, const std::optional<std::string>& value) {
  const bool is_flow = map.Style() == YAML::EmitterStyle::Flow;
  std::optional<Entry> previous;
  for (const auto& each : map) {
    const Entry entry = scan_entry(text, static_cast<std::size_t>(each.first.Mark().pos), is_flow);
    if (each.first.Scalar() != key) {
      previous = entry;
      continue;
    }
    const bool drops_comma = is_flow && !value, is_last = drops_comma && text.at(entry.next) != ',';
    if (drops_comma && !is_last) text.erase(entry.next, 1);
    if (is_last && previous) text.at(previous->next) = ' ';
    change_entry(text, entry, value);
    if (is_last && previous && text.compare(previous->next, 3, "  }") == 0) text.erase(previous->next, 2);
    return;
  }
  if (!value) return;
  if (previous) return add_entry(text, *previous, is_flow, key, *value);
  text.insert(text.find('{', static_cast<std::size_t>(map.Mark().pos)) + 1, fmt::format("\"{}\": {}", key, *value));
}

// Every node by its path, with aliases expanded.
using Nodes = std::map<Path, YAML::Node>;
void collect(const YAML::Node& node, Path path, Nodes& nodes) {
  nodes.emplace(path, node);
  path.emplace_back();
  std::size_t position = 0;
  for (const auto& child : node) {
    path.back() = node.IsMap() ? child.first.Scalar() : std::to_string(position++);
    collect(node.IsMap() ? child.second : static_cast<const YAML::Node&>(child), path, nodes);
  }
}

// parse_yaml() takes it for the end of a line, and yaml-cpp does not.
bool has_lone_return(const std::string& text) {
  for (std::size_t at = text.find('\r'); at != kNowhere; at = text.find('\r', at + 1))
    if (text[at + 1] != '\n') return true;
  return false;
}

// Throws if the text, before or after the edit, is not what the scanner took it for.
bool edit_and_compare(std::string& text, const Path& path, const std::optional<std::string>& value) {
  Nodes expected, found;
  collect(YAML::Load(text), {}, expected);
  const auto map = expected.find(Path(path.begin(), path.end() - 1));
  if (map == expected.end() || !map->second.IsMap()) return false;
  edit_map(text, map->second, path.back(), value);
  std::erase_if(expected, [&](const auto& each) { return std::ranges::mismatch(path, each.first).in1 == path.end(); });
  if (!parse_yaml(text, "") || (value && !parse_yaml(*value, ""))) return false;
  if (value) collect(YAML::Load(*value), path, expected);
  collect(YAML::Load(text), {}, found);
  return std::ranges::equal(expected, found, [](const auto& a, const auto& b) {
    return a.first == b.first && a.second.Type() == b.second.Type() && a.second.Scalar() == b.second.Scalar();
  });
}

}  // namespace

Result<std::string> edit_yaml(const std::string& text, std::string_view name, const std::vector<std::string>& path,
                              const std::optional<std::string>& value) {
  TIDELINE_CHECK(!path.empty());
  // For its limits on size, depth and aliases.
  if (const auto parsed = parse_yaml(text, name); !parsed) return parsed.error();
  const Error refusal{ErrorCode::kUnsupported,
                      fmt::format("{}: cannot change {} alone, because of an alias or the file's layout: edit the file by hand",
                                  name, printable(fmt::format("{}", fmt::join(path, "."))))};
  // The parser's offsets do not count a byte order mark.
  const std::size_t mark = text.starts_with("\xef\xbb\xbf") ? 3 : 0;
  std::string edited = text.substr(mark);
  try {
    if (has_lone_return(text) || !edit_and_compare(edited, path, value) || has_lone_return(edited)) return refusal;
  } catch (const std::exception&) {
    return refusal;
  }
  return text.substr(0, mark) + edited;
}

}  // namespace tideline
