// KeptVersion: a private copy of the model version that a service has last accepted. The service starts with it when the model's
// own files fail (docs/internals/stored-formats.md). One process writes a folder at a time.
#pragma once

#include <optional>
#include <string>

#include "core/base/result.h"
#include "core/base/units.h"
#include "models/load/model_version.h"

namespace tideline {

// Of a larger version only the record is kept.
inline constexpr Bytes kKeptBytesMax = 1'000'000'000;

struct KeptVersion {
  ModelVersion version;    // read without its `files`
  std::string model = {};  // empty: its files are not kept
  std::string config = {};
  std::string origin = {};  // the model's own path
  std::string stamp = {};   // stamp_of_files() of the originals before they were loaded
  bool is_in_time = true;   // by the service's own limit
};

// `model` and `config` are the copies. Nothing if there is no record, or it is damaged or of a later format.
std::optional<KeptVersion> read_kept_version(const std::string& folder);

// Replaces the folder's version with copies of `loaded.version.files`, unless it has them. `loaded.stamp` must still be that of
// `stamped` afterwards. A failure is logged, and leaves no copy of an older version.
void keep_version(const std::string& folder, const KeptVersion& loaded, const std::vector<std::string>& stamped);

// Whether it may run in place of a model with this model.yaml: it has its files, and lacks none of the noise that is wanted now.
bool can_stand_in(const KeptVersion& kept, const std::string& config);

// kCorrupt unless `loaded`, which was read from the copies, has the weights and labels of the record.
Status check_kept_version(const KeptVersion& kept, const ModelVersion& loaded);

// For a service without a state of its own. Empty if the account has no state folder. Deletes the versions of models that no
// longer exist.
std::string account_version_folder(const std::string& model);

}  // namespace tideline
