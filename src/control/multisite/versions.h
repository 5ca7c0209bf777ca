// The model versions that a server keeps for its sites, each in a folder of its own. Stateless.
#pragma once

#include <optional>
#include <string>

#include "control/multisite/rollout.h"
#include "control/site/folder_edit.h"
#include "core/base/control.h"
#include "net/authority/protocol.h"

namespace tideline::multisite {

struct NewVersion {
  std::string model;  // absolute paths
  std::string config;
  bool is_inferred = false;  // as in Manifest
};

// Loads the model, and stages it with the files that it uses. The order has its id and name.
Result<Order> stage_version(site::FolderEdit& edit, const NewVersion& version, const Control& control);
// The model.yaml of a stored version, if somebody has written it and `model` has that version's graph.
std::optional<std::string> inherited_config(const std::string& folder, const std::string& id, const std::string& model);
// Deletes the versions that the stored rollout does not name. REQUIRES: an edit of the folder is open.
void remove_unused_versions(const std::string& folder);
// REQUIRES: the server has that version. kNotFound for what is no part of it.
Result<std::string> read_piece(const std::string& folder, const authority::Download& piece);

// Empty if the file cannot be read.
std::string file_sha256(const std::string& path);
// As in Manifest::input.
std::string input_of_config(const std::string& config);

}  // namespace tideline::multisite
