#include "core/platform/environment.h"

#include <algorithm>
#include <cstdlib>
#include <mutex>
#include <set>

#include <fmt/format.h>

#include "core/base/address_parts.h"
#include "core/base/text.h"
#include "core/platform/stored_variables.h"

namespace tideline {
namespace {

constexpr std::string_view kReservedInLogin = "!\"#$%&'()*+,/:;<=>?@[\\]^`{|}";
// Many cameras compare the query without decoding it, so only what would change its meaning is encoded.
constexpr std::string_view kReservedInQuery = "\"#%&+<>";

bool is_variable_character(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_';
}

struct StoredVariables {
  std::mutex mutex;
  // Guarded by mutex:
  std::map<std::string, std::string> values;
  std::set<std::string> of_addresses;
};

StoredVariables& stored_variables() {
  static StoredVariables variables;
  return variables;
}

void note_address_variable(const std::string& name) {
  // Remote callers submit addresses too. The names that matter are few, and are read first, from files.
  constexpr std::size_t kNamesMax = 4096;
  StoredVariables& stored = stored_variables();
  const std::lock_guard lock(stored.mutex);
  if (stored.of_addresses.size() < kNamesMax) stored.of_addresses.insert(name);
}

Result<std::string> value_of_variable(const std::string& name) {
  std::string value = variable_value(name).value_or("");
  if (value.empty())
    return Error{ErrorCode::kInvalidArgument, fmt::format("an address uses the environment variable {0}, which is not set "
                                                          "(export {0}=..); a running site reads it from its secrets.env",
                                                          printable(name))};
  if (value.find_first_of("\r\n") != std::string_view::npos)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the variable {}, used in an address, contains a line break: was its file saved on Windows?",
                             printable(name))};
  return value;
}

}  // namespace

void store_variables(const std::map<std::string, std::string>& values) {
  StoredVariables& stored = stored_variables();
  const std::lock_guard lock(stored.mutex);
  for (const auto& [name, value] : values) stored.values[name] = value;
}

std::string user_variable(const std::string& name) {
  const char* const found = std::getenv(name.c_str());
  return found == nullptr ? "" : found;
}

std::optional<std::string> variable_value(const std::string& name) {
  const char* const own = std::getenv(name.c_str());
  if (own != nullptr && *own != '\0') return own;
  StoredVariables& stored = stored_variables();
  const std::lock_guard lock(stored.mutex);
  if (const auto found = stored.values.find(name); found != stored.values.end()) return found->second;
  return own == nullptr ? std::nullopt : std::optional<std::string>("");
}

bool is_address_variable(const std::string& name) {
  StoredVariables& stored = stored_variables();
  const std::lock_guard lock(stored.mutex);
  return stored.of_addresses.contains(name);
}

Result<std::vector<std::string>> variables_in(std::string_view address) {
  std::vector<std::string> names;
  for (std::size_t begin = address.find("${"); begin != std::string_view::npos; begin = address.find("${", begin + 2)) {
    const std::size_t end = address.find('}', begin);
    const std::string_view name = address.substr(begin + 2, end == std::string_view::npos ? 0 : end - begin - 2);
    if (name.empty() || !std::all_of(name.begin(), name.end(), is_variable_character))
      return Error{ErrorCode::kInvalidArgument,
                   "expected ${NAME}, the name of an environment variable, in an address; in a password write ${ as %24{"};
    note_address_variable(names.emplace_back(name));
  }
  return names;
}

Result<std::string> with_environment(std::string_view address, std::string_view also_reserved) {
  TIDELINE_TRY(const std::vector<std::string> names, variables_in(address));
  const AddressParts parts = address_parts(address);
  const std::size_t host = address.size() - parts.rest.size();
  const std::size_t path = address.find('/', host);
  const std::size_t query = address.find('?', host);
  std::string filled;
  std::size_t done = 0;
  for (const std::string& name : names) {
    const std::size_t begin = address.find("${", done);
    TIDELINE_TRY(const std::string value, value_of_variable(name));
    filled += address.substr(done, begin - done);
    const std::string scheme = scheme_of(filled);
    // "${LOGIN}@host": the variable holds both user and password.
    const std::size_t colon = parts.credentials.find(':') == std::string_view::npos ? value.find(':') : std::string_view::npos;
    if (begin < host && colon != std::string_view::npos)
      filled += percent_encoded(value.substr(0, colon), kReservedInLogin) + ':' +
                percent_encoded(value.substr(colon + 1), kReservedInLogin);
    else if (begin < host)
      filled += percent_encoded(value, kReservedInLogin);
    else if (begin > query && !scheme.empty())
      filled += percent_encoded(value, std::string(kReservedInQuery).append(also_reserved));
    else if (begin > path && scheme.starts_with("http"))
      filled += percent_encoded(value, std::string("#").append(also_reserved));
    else
      filled += value;
    done = begin + name.size() + 3;
  }
  return url_of(filled.append(address.substr(done)));
}

}  // namespace tideline
