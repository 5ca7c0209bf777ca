// FleetText: the text of a fleet file, and changes of its lists of models, tasks and sinks. Comments and layout stay. A value.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "control/site/folder.h"
#include "core/yaml_edit/yaml_edit.h"

namespace tideline::watch {

// The keys of a map, with their values as flow_yaml() writes them.
using Keys = site::Texts;
// Empty if `yaml` is no map.
Keys keys_of(const std::string& yaml);
std::string map_yaml(const Keys& keys);
// Empty if the key is missing.
std::string value_of(const Keys& keys, const std::string& key);
// The same without quotes; also empty for a list or a map.
std::string text_of(const Keys& keys, const std::string& key);

class FleetText {
 public:
  // `file` is for errors.
  FleetText(std::string text, std::string file) : text_(std::move(text)), file_(std::move(file)) {}

  const std::string& text() const { return text_; }
  // "events", or its alias if the file has that.
  std::string sinks_key() const;
  std::vector<Keys> entries(const std::string& list) const;
  std::optional<std::size_t> find(const std::string& list, const std::string& name) const;

  // Sets a key of an entry, or of the map that `path` leads to. Without a value, it removes the key. An equal value keeps its
  // spelling.
  Status set(const std::string& list, std::size_t index, const std::vector<std::string>& path,
             const std::optional<std::string>& value);
  // `entry`: as for site::append_entry().
  Status append(const std::string& list, std::string_view entry);
  Status remove(const std::string& list, std::size_t index);

 private:
  std::string text_;
  std::string file_;
};

}  // namespace tideline::watch
