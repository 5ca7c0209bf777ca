// Any edit of any YAML file: the first line is the path, the second the value (empty: remove the key), the rest the file. Read
// with the project's own reader, an accepted edit has its effect, and changes nothing else.
#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <map>

#include "core/base/text.h"
#include "core/base/yaml.h"
#include "core/yaml_edit/yaml_edit.h"

using namespace tideline;

namespace {

using Path = std::vector<std::string>;
using Scalars = std::map<Path, std::string>;

// False if the reader refuses a node, such as a map with a duplicate key.
bool collect(const YamlNode& node, Path path, Scalars& scalars) {
  if (!node.present()) return true;
  if (const auto text = node.text()) return scalars.emplace(path, *text).second;
  path.emplace_back();
  const auto visit = [&](const std::string& key, const YamlNode& child) {
    path.back() = key;
    return collect(child, path, scalars);
  };
  std::size_t position = 0;
  if (const auto list = node.list())
    return std::ranges::all_of(*list, [&](const YamlNode& item) { return visit(std::to_string(position++), item); });
  const auto map = node.map();
  return map && std::ranges::all_of(map->entries(), [&](const auto& entry) { return visit(entry.first, entry.second); });
}

bool read_scalars(const std::string& text, const Path& path, Scalars& scalars) {
  const auto root = parse_yaml(text, "f.yaml");
  return root && collect(*root, path, scalars);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string input(reinterpret_cast<const char*>(data), size);
  const std::vector<std::string> lines = split(input, '\n');
  if (lines.size() < 3 || lines[0].empty()) return 0;
  const Path path = split(lines[0], '.');
  const std::string &value = lines[1], text = input.substr(lines[0].size() + value.size() + 2);
  const auto edited = edit_yaml(text, "f.yaml", path, value.empty() ? std::nullopt : std::optional(value));
  Scalars expected, found;
  if (!edited || !read_scalars(text, {}, expected)) return 0;
  std::erase_if(expected, [&](const auto& each) { return std::ranges::mismatch(path, each.first).in1 == path.end(); });
  if (!value.empty() && !read_scalars(value, path, expected)) return 0;
  if (!read_scalars(*edited, {}, found) || found != expected) std::abort();
  return 0;
}
