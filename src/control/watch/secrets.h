// Moves the secrets of addresses into environment variables, so that files can name the addresses (docs/operate/security.md).
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"

namespace tideline::watch {

struct Secret {
  std::string variable = {};
  std::string value = {};
  std::string meaning = {};  // "the password of rtsp://192.0.2.30/live"; holds nothing secret
};

// `address` with ${PREFIX_PASSWORD} in place of a literal password. If a secret may be elsewhere (in a query, or as a lone user
// name), ${PREFIX_URL} replaces all of it. Appends the variable to `secrets`; its name is none that has another value in the
// environment. Errors of with_environment(), which gets `also_reserved`.
Result<std::string> conceal(const std::string& address, const std::string& prefix, std::vector<Secret>& secrets,
                            std::string_view also_reserved = "");

// Makes the variables known to this process (core/platform/stored_variables.h).
void store_secrets(const std::vector<Secret>& secrets);

}  // namespace tideline::watch
