// What a person keeps in a folder, without what computers leave there: the one way in which folders of pictures, arrays and
// classes are listed. Stateless; thread-safe.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace tideline {

// Names that no person gave: those with a dot in front (.DS_Store, ._photo.jpg, .ipynb_checkpoints), __MACOSX, Thumbs.db,
// desktop.ini and their kind.
bool is_left_by_computer(std::string_view name);

struct UserEntry {
  std::string name;  // relative to the listed folder: "red/monday/1.jpg"
  bool is_folder = false;
  bool operator==(const UserEntry&) const = default;
};
struct ListOptions {
  std::size_t depth = 1;  // 1: the folder itself alone; 2: the folders in it too
  std::size_t entries_max = 0;
  // Asked of each entry before a folder is entered; an error ends the listing. May be empty.
  std::function<Status(const std::string& name)> check = {};
};
// Regular files and folders, through links; each folder before what is in it, those of one folder sorted by their names' bytes. A
// link to a folder that it lies in is left out. kNotFound when the folder cannot be listed, kInvalidArgument above `entries_max`.
Result<std::vector<UserEntry>> list_user_folder(const std::string& folder, const ListOptions& options);

// Up to `count` bytes from the start of a file; fewer when it is shorter or cannot be read.
std::string first_bytes(const std::string& path, std::size_t count);

}  // namespace tideline
