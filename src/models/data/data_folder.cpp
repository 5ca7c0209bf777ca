#include "models/data/data_folder.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/user_folder.h"
#include "models/data/class_folders.h"
#include "models/data/idx_files.h"

namespace tideline::train {
namespace {

namespace fs = std::filesystem;

Error leads_out(const std::string& what) {
  return {ErrorCode::kInvalidArgument, fmt::format("'{}' is outside this worker's data folder", printable(what))};
}

bool is_within(const fs::path& folder, const fs::path& file) {
  return std::mismatch(folder.begin(), folder.end(), file.begin(), file.end()).first == folder.end();
}

// Nothing that is there at `file`, or is a link at its end, lies outside.
Status check_file(const fs::path& folder, const fs::path& file) {
  std::error_code status;
  const fs::path real = fs::canonical(file, status);
  if (status) return {};  // not there: reading it says so
  return is_within(folder, real) ? Status() : leads_out(file.string());
}

// All that the reader of pictures lists there.
Status check_tree(const fs::path& folder, const fs::path& top) {
  const auto entries =
      list_user_folder(top.string(), {.depth = kClassDepthMax,
                                      .entries_max = 2 * limits::kTrainPicturesMax,
                                      .check = [&](const std::string& name) { return check_file(folder, top / name); }});
  // What is not there is for the reader to say.
  return entries || entries.error().code == ErrorCode::kNotFound ? Status() : Status(entries.error());
}

}  // namespace

Result<std::string> data_inside(const std::string& folder, const std::string& word) {
  std::error_code status;
  const fs::path root = fs::canonical(folder, status);
  if (status) return Error{ErrorCode::kNotFound, fmt::format("the data folder '{}': {}", printable(folder), status.message())};
  const std::size_t colon = word.find(':');
  const std::string kind = word.substr(0, colon == std::string::npos ? 0 : colon + 1);
  const fs::path name(word.substr(kind.size()));
  if (name.is_absolute() || std::any_of(name.begin(), name.end(), [](const auto& part) { return part == ".."; }))
    return leads_out(word);
  const fs::path top = root / name;
  if (kind == "idx:") {
    for (const IdxPart part : {IdxPart::kImages, IdxPart::kLabels})
      for (const std::string& path : idx_paths(top.string(), part)) TIDELINE_CHECK_OK(check_file(root, path));
  } else if (kind == "npy:") {
    for (const char* file : {"x.npy", "y.npy"}) TIDELINE_CHECK_OK(check_file(root, top / file));
  } else if (kind == "images:" || kind == "csv:") {
    TIDELINE_CHECK_OK(check_file(root, top));
    if (fs::is_directory(top, status)) TIDELINE_CHECK_OK(check_tree(root, top));
  }  // read_data() refuses any other kind
  return kind + top.string();
}

}  // namespace tideline::train
