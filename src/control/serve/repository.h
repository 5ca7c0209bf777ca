// Takes one model file, or finds the models in a folder:
//
//   NAME.onnx                   version 1
//   NAME/VERSION/model.onnx     Triton's layout; the file may have any name if it is the only .onnx, or be a folder that has it
//   NAME/model.onnx             version 1
//   NAME/config.pbtxt           selects the versions and their file as in Triton, or makes the entries errors (triton_config.h)
//
// models/load/config_lookup.h finds each model.yaml. STEM.sample, with any extension or as a folder, is a sample input.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/base/result.h"

namespace tideline::serve {

struct RepositoryEntry {
  std::string name;
  std::uint64_t version = 1;
  std::string model = {};
  std::string config = {};          // empty: none
  std::string sample = {};          // the same
  std::optional<Error> error = {};  // the files are ambiguous or cannot be listed
};

struct Repository {
  std::vector<RepositoryEntry> entries;  // by name, then by version
  std::vector<std::string> notes;        // about files that are not used
};

// kNotFound when the folder cannot be read or has no model. Hidden files and folders are skipped. Files that disagree about
// noise are an error of the entry if `has_cluster`, and otherwise a note.
Result<Repository> scan_repository(const std::string& folder, bool has_cluster);

}  // namespace tideline::serve
