// Files of labels that say more of a class than its name: tables, and TensorFlow's label maps. Pure; thread-safe.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace tideline {

struct NamedClass {
  std::optional<std::size_t> number;  // none: its place in the file
  std::string name;
  std::size_t line = 0;  // from 1
};

// Whether `text` is a table: it is named like one ("labels.csv"), begins with Excel's "sep=,", or has a header row with the
// titles of a name and of a number ("index,mid,display_name"). In any other file the first line may be a class.
bool is_label_table(std::string_view text, std::string_view name);
// Rows separated by commas, semicolons, tabs or bars. Titles above the header, a second header row and empty rows are skipped.
// kInvalidArgument names the line of a row that is no class, or says that the column of names is not known.
Result<std::vector<NamedClass>> classes_of_table(std::string_view text, std::string_view name);

// "item { id: 1 name: 'person' }" and so on. Nothing for any other text.
std::optional<std::vector<NamedClass>> classes_of_items(std::string_view text);

}  // namespace tideline
