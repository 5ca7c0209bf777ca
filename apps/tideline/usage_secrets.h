// Usage errors quote the argument that is wrong, which may be an address with a password.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "core/base/address_parts.h"

namespace tideline::app {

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
