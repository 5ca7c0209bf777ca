// Values of the variables in addresses (environment.h) that a site keeps in a file. Unlike the environment, they can change while
// other threads open connections, and no child inherits them. A variable of the environment overrides them. Thread-safe.
#pragma once

#include <map>
#include <optional>
#include <string>

namespace tideline {

// Adds these variables, or replaces their values.
void store_variables(const std::map<std::string, std::string>& values);
// The value that the user has set in the environment; empty if there is none.
std::string user_variable(const std::string& name);
// That value unless it is empty, or else the stored one. Nothing: it is set in neither place.
std::optional<std::string> variable_value(const std::string& name);
// Whether variables_in() has found it in an address.
bool is_address_variable(const std::string& name);

}  // namespace tideline
