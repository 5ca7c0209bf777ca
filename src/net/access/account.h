// The certificates of an account, for commands without --trust (docs/internals/authority.md#files). They come from the account's
// own authority until it joins another's. Stateless; thread-safe.
#pragma once

#include <optional>
#include <string>

#include "core/base/result.h"
#include "net/trust/identity.h"

namespace tideline::account {

// The trust folder that `trust join` writes by default.
Result<std::string> joined_folder();
// Nothing unless the account has joined.
std::optional<trust::Identity> joined_identity();
// Whether it has invited another machine with a token.
bool has_invited();
bool has_other_machines();

// The trust folder of the node of this name, or of a caller if the name is empty. It is created at first use.
Result<std::string> trust_folder_of(const std::string& node);

}  // namespace tideline::account
