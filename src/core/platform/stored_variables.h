// Values of the variables in addresses (environment.h) that a site keeps in a file. Unlike the environment, they can change while
// other threads open connections. A variable that the user has set in the environment overrides them.
#pragma once

#include <map>
#include <string>

#include "core/base/result.h"

namespace tideline {

// Adds these variables, or replaces their values. Thread-safe.
void store_variables(const std::map<std::string, std::string>& values);
// Puts them into the environment too, for child processes. Not while another thread reads the environment.
Status export_stored_variables();
// The value that the user has set in the environment; empty if there is none. Thread-safe.
std::string user_variable(const std::string& name);

}  // namespace tideline
