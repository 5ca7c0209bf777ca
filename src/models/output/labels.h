// Names of classes, from the files and lists in which people have them. Pure; thread-safe.
//
// A file has one name on each line, with or without its number ("0 person", "0: person", "0,person", "person 0"), or it is a
// table (label_table.h), or the YAML or JSON of another tool: a list, a map of numbers and names in either direction, or
// something that has one of these under `names` (data.yaml of Ultralytics), `id2label` (config.json of Hugging Face) or `labels`.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/base/yaml.h"

namespace tideline {

// The names in the order of the classes. kInvalidArgument names the line or the missing number; for too many or too long names
// too, for such as are no UTF-8, and for a file without any. Time is linear in the file's size.
Result<std::vector<std::string>> parse_labels(std::string_view file, std::string_view name);
// The same of a list or a map in a file that is read already.
Result<std::vector<std::string>> read_labels(const YamlNode& node);

}  // namespace tideline
