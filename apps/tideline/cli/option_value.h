// How an option's value is shown in --help and in the manual.
#pragma once

#include <string>

#include <CLI/CLI.hpp>

namespace tideline::app {

// " FILE", " N [1 - 64]", " {yes,no}", or nothing for a flag. CLI11 writes the value's name, a colon and what its check allows.
inline std::string option_value(const ::CLI::Option& option) {
  const std::string type = option.get_type_name();
  if (option.get_items_expected_max() == 0 || type.empty()) return "";
  if (const std::size_t members = type.find(":{"); members != std::string::npos) return " " + type.substr(members + 1);
  if (const std::size_t range = type.find(" in ["); range != std::string::npos)
    return " " + type.substr(0, type.find(':')) + type.substr(type.find(" [", range));
  return " " + type;
}

}  // namespace tideline::app
