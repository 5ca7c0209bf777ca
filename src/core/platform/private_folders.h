// Folders for what cameras and sensors show. Stateless; thread-safe.
#pragma once

#include <filesystem>
#include <system_error>

namespace tideline {

// Creates the folder and its missing parents with mode 0700. Those that exist keep their mode.
std::error_code make_private_folders(const std::filesystem::path& folder);
// Whether what is put into the folder should be readable by its group. The owner says so with the set-group-ID bit.
bool is_shared_with_group(const std::filesystem::path& folder);

}  // namespace tideline
