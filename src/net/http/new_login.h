// Makes a random password for a login file. Thread-safe.
#pragma once

#include <string>

#include "core/base/result.h"

namespace tideline::http {

struct NewPassword {
  std::string text;  // 80 bits, easy to type on a phone
  std::string hash;  // bcrypt
};
Result<NewPassword> new_password();

}  // namespace tideline::http
