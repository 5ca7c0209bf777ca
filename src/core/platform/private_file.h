// Files for keys and other secrets. Stateless; thread-safe.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"

namespace tideline {

// As write_file_atomic (files.h), with mode 0600 from the first byte on. A link is replaced, not followed. A file that is
// replaced keeps its group's permission to read. When root writes, the file belongs to the previous file's owner or else to the
// folder's, so that an administrator's command does not lock a service out.
Status write_private_file(const std::string& path, std::string_view bytes);

}  // namespace tideline
