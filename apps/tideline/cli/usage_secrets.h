// Usage errors quote the argument that is wrong, which may be an address with a password, or a join token.
#pragma once

#include <algorithm>
#include <span>
#include <string>
#include <string_view>

#include "core/base/address_parts.h"
#include "net/authority/token.h"

namespace tideline::app {

inline bool has_join_token(std::span<char* const> arguments) {
  return std::ranges::any_of(
      arguments, [](std::string_view argument) { return argument.find(authority::kTokenPrefix) != std::string_view::npos; });
}

// `message` with every address among `arguments` as logs show it.
inline std::string without_secrets(std::string message, std::span<char* const> arguments) {
  for (std::string_view argument : arguments) {
    if (argument.starts_with("--")) argument.remove_prefix(argument.find('=') + 1);
    if (!looks_like_url(argument)) continue;
    const std::string shown = shown_address(argument);
    for (std::size_t at = 0; (at = message.find(argument, at)) != std::string::npos; at += shown.size())
      message.replace(at, argument.size(), shown);
  }
  return message;
}

}  // namespace tideline::app
