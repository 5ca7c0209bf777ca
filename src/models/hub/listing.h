// What the hub's API says of a repository, which of its files make up a model, and the cache's record of that. All text here is
// untrusted. Pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "models/hub/reference.h"

namespace tideline::hub {

// Of one reply of the API, or one record. A page of 1,000 files has about 300 kB.
inline constexpr std::size_t kJsonBytesMax = 8 << 20;

struct File {
  std::string path = {};  // is_safe_path()
  std::uint64_t size = 0;
  // 64 digits: SHA-256 of a large file. 40: git's SHA-1 of the blob. Empty: withheld, as by gated repositories.
  std::string hash = {};
  bool operator==(const File&) const = default;
};

// A model at one commit.
struct Snapshot {
  std::string commit = {};
  std::vector<File> files = {};  // the ONNX file, then its external data and its configuration
  bool operator==(const Snapshot&) const = default;
};

// The reply to /api/models/REPOSITORY/revision/REVISION. kCorrupt.
Result<std::string> parse_commit(std::string_view json);
// One page of /api/models/REPOSITORY/tree/COMMIT. Folders, and files with unsafe names, are left out. kCorrupt.
Result<std::vector<File>> parse_tree(std::string_view json);
// The query of the next page in a Link header, without the '?'; empty if there is none.
std::string next_page_query(std::string_view link);

// The file that the reference names; without one the only ONNX file, model.onnx or onnx/model.onnx. Errors say what to write.
Result<File> choose_model(const Reference& reference, const std::vector<File>& files);
// The configuration files of `model` that the repository has, and its external data, which `data_names` has as the model does.
Result<std::vector<File>> companions_of(const File& model, const std::vector<std::string>& data_names,
                                        const std::vector<File>& files);

std::string write_snapshot(const Snapshot& snapshot);
// At least one file, and each with a hash. kCorrupt.
Result<Snapshot> parse_snapshot(std::string_view json);

}  // namespace tideline::hub
