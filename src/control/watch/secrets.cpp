#include "control/watch/secrets.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/address_parts.h"
#include "core/base/percent_decoding.h"
#include "core/base/text.h"
#include "core/platform/environment.h"
#include "core/platform/stored_variables.h"

namespace tideline::watch {
namespace {

// As in channel=1&subtype=0.
constexpr std::size_t kHarmlessDigitsMax = 2;

bool is_one_variable(std::string_view text) { return text.starts_with("${") && text.find('}') + 1 == text.size(); }

// Cameras expect passwords under many keys, and also in paths such as /user=admin&password=secret.
bool may_hold_secret(std::string_view rest) {
  if (rest.find('@') != std::string_view::npos) return true;
  const std::size_t first = rest.find_first_of("?=");
  if (first == std::string_view::npos) return false;
  const std::string_view parameters = rest.substr(rest[first] == '?' ? first + 1 : first);
  return std::ranges::any_of(split(parameters, '&'), [](const std::string& parameter) {
    const std::string value = parameter.substr(parameter.find('=') + 1);
    const bool is_small_number = value.size() <= kHarmlessDigitsMax && value.find_first_not_of("0123456789") == std::string::npos;
    return !is_small_number && !is_one_variable(value);
  });
}

std::string add_secret(Secret secret, std::vector<Secret>& secrets) {
  const auto is_taken = [&] {
    const std::string present = user_variable(secret.variable);
    return (!present.empty() && present != secret.value) || std::ranges::count(secrets, secret.variable, &Secret::variable) > 0;
  };
  while (is_taken()) secret.variable += '_';
  secrets.push_back(std::move(secret));
  return "${" + secrets.back().variable + "}";
}

}  // namespace

Result<std::string> conceal(const std::string& address, const std::string& prefix, std::vector<Secret>& secrets,
                            std::string_view also_reserved) {
  TIDELINE_TRY(const std::string expanded, with_environment(address, also_reserved));
  const AddressParts parts = address_parts(address);
  // Without a colon, all of it.
  const std::size_t start = parts.credentials.find(':') + 1;
  const std::string_view password = parts.credentials.substr(start);
  const bool has_literal = !password.empty() && !is_one_variable(password);
  const std::string decoded = percent_decoded(password);
  const bool fits_a_variable = start > 0 && !has_variables(password) &&
                               std::ranges::none_of(decoded, [](char each) { return static_cast<unsigned char>(each) < ' '; });
  if (may_hold_secret(parts.rest) || (has_literal && !fits_a_variable))
    return add_secret({prefix + "_URL", expanded, "the whole address of " + shown_host(address)}, secrets);
  if (!has_literal) return address;
  return fmt::format("{}{}{}@{}", parts.scheme, parts.credentials.substr(0, start),
                     add_secret({prefix + "_PASSWORD", decoded, "the password of " + shown_host(address)}, secrets), parts.rest);
}

void store_secrets(const std::vector<Secret>& secrets) {
  for (const Secret& secret : secrets) store_variables({{secret.variable, secret.value}});
}

}  // namespace tideline::watch
