#include "core/yaml_edit/yaml_edit.h"
#include "core/base/name.h"

#include <algorithm>
#include <map>

#include <fmt/ranges.h>
#include <yaml-cpp/yaml.h>
#include <nlohmann/json.hpp>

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

// What parse_yaml() makes of text without quotes, such as one with a no-break space at its end.
std::optional<std::string> read_plain(const std::string& plain) {
  const auto node = parse_yaml(plain, "");
  if (!node) return std::nullopt;
  const auto text = node->text();
  return text ? std::optional(*text) : std::nullopt;
}

std::string key_of(const YAML::Node& key) {
  const bool is_quoted = key.Tag() == "!";
  return is_quoted ? key.Scalar() : read_plain(key.Scalar()).value_or(key.Scalar());
}

void add_entry(std::string& text, const Entry& last, bool is_flow, const std::string& key, const std::string& value) {
  const bool is_plain = text.at(last.begin) != '"' && is_name(key) && read_plain(key) == key;
  const std::string entry = (is_plain ? key : quoted_yaml(key)) + ": " + value;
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
    if (key_of(each.first) != key) {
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
  text.insert(text.find('{', static_cast<std::size_t>(map.Mark().pos)) + 1, fmt::format("{}: {}", quoted_yaml(key), *value));
}

// Undefined if there is none.
YAML::Node child_of(const YAML::Node& node, const std::string& key) {
  std::size_t position = 0;
  for (const auto& child : node)
    if (key == (node.IsMap() ? key_of(child.first) : std::to_string(position++)))
      return node.IsMap() ? child.second : static_cast<const YAML::Node&>(child);
  return YAML::Node(YAML::NodeType::Undefined);
}

// The kind and text of every node by its path, with aliases and merges expanded.
using Nodes = std::map<Path, std::string>;
void collect(const YamlNode& node, const Path& path, Nodes& nodes) {
  const auto visit = [&](const std::string& key, const YamlNode& child) {
    Path longer = path;
    longer.push_back(key);
    collect(child, longer, nodes);
  };
  if (const auto text = node.text()) {
    nodes[path] = "text " + *text;
  } else if (const auto list = node.list()) {
    nodes[path] = "list";
    for (std::size_t i = 0; i < list->size(); ++i) visit(std::to_string(i), (*list)[i]);
  } else if (const auto map = node.map()) {
    nodes[path] = "map";
    for (const auto& [key, child] : map->entries()) visit(key, child);
  } else {
    nodes[path] = "null";
  }
}

bool read_nodes(const std::string& text, const Path& path, Nodes& nodes) {
  const auto root = parse_yaml(text, "");
  if (root) collect(*root, path, nodes);
  return static_cast<bool>(root);
}

// parse_yaml() takes it for the end of a line, and yaml-cpp does not.
bool has_lone_return(const std::string& text) {
  for (std::size_t at = text.find('\r'); at != kNowhere; at = text.find('\r', at + 1))
    if (text[at + 1] != '\n') return true;
  return false;
}

// yaml-cpp has the offsets, but only parse_yaml() tells what a file means. Throws if the scanner misreads the text.
bool edit_and_compare(std::string& text, const YamlNode& original, const Path& path, const std::optional<std::string>& value) {
  Nodes expected, found;
  collect(original, {}, expected);
  std::erase_if(expected, [&](const auto& each) { return std::ranges::mismatch(path, each.first).in1 == path.end(); });
  if (value && !read_nodes(*value, path, expected)) return false;
  YAML::Node map = YAML::Load(text);
  for (std::size_t i = 0; i + 1 < path.size(); ++i) map.reset(child_of(map, path[i]));
  if (!map.IsMap()) return false;
  edit_map(text, map, path.back(), value);
  return read_nodes(text, {}, found) && found == expected;
}

}  // namespace

Result<std::string> edit_yaml(const std::string& text, std::string_view name, const std::vector<std::string>& path,
                              const std::optional<std::string>& value) {
  TIDELINE_CHECK(!path.empty());
  // Before yaml-cpp reads it, for the limits on size, depth and aliases.
  TIDELINE_TRY(const YamlNode original, parse_yaml(text, name));
  const Error refusal{ErrorCode::kUnsupported,
                      fmt::format("{}: cannot change {} alone, because of an alias or the file's layout: edit the file by hand",
                                  name, printable(fmt::format("{}", fmt::join(path, "."))))};
  // The parser's offsets do not count a byte order mark.
  const std::size_t mark = text.starts_with("\xef\xbb\xbf") ? 3 : 0;
  std::string edited = text.substr(mark);
  try {
    if (has_lone_return(text) || !edit_and_compare(edited, original, path, value) || has_lone_return(edited)) return refusal;
  } catch (const std::exception&) {
    return refusal;
  }
  return text.substr(0, mark) + edited;
}

std::string quoted_yaml(const std::string& text) {
  return nlohmann::json(text).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

std::string flow_yaml(const YamlNode& node, const std::map<std::string, std::string>& replaced) {
  const auto scalar = [](const std::string& text) {
    const bool is_plain = !text.empty() && text != "-" && text != "null" &&
                          text.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789E_.+-") == std::string::npos;
    return is_plain ? text : quoted_yaml(text);
  };
  if (!node.present()) return "null";
  if (const auto text = node.text()) return scalar(replaced.contains(*text) ? replaced.at(*text) : *text);
  std::vector<std::string> parts;
  if (const auto list = node.list()) {
    for (const YamlNode& item : *list) parts.push_back(flow_yaml(item, replaced));
    return fmt::format("[{}]", fmt::join(parts, ", "));
  }
  const auto map = node.map();
  if (!map) return "null";
  for (const auto& [key, value] : map->entries()) parts.push_back(scalar(key) + ": " + flow_yaml(value, replaced));
  return fmt::format("{{{}}}", fmt::join(parts, ", "));
}

}  // namespace tideline
