// Whose trust folder it is. Writers check that, so that a wrong path does not destroy another identity's key.
#pragma once

#include <optional>
#include <string>

#include "core/base/result.h"
#include "net/trust/identity.h"

namespace tideline::authority {

// Nothing if the folder has no readable certificate. An expired or revoked one counts.
std::optional<trust::Identity> folder_holder(const std::string& folder);
// kInvalidArgument if the folder holds another name or role.
Status check_holder(const std::string& folder, const std::string& name, trust::Role role);

}  // namespace tideline::authority
