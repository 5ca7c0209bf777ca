// The edits by which a site changes between model versions. Each version keeps its own folder, so an edit changes only two keys
// of the fleet file, and the membership. Stateless.
#pragma once

#include <optional>
#include <string>

#include "control/multisite/membership.h"
#include "control/site/folder_edit.h"

namespace tideline::multisite {

// Sets `entry` to the model that a version for such input replaces, and `current` to what that is now. False if the site has no
// task for it; kInvalidArgument if it has several such models.
Result<bool> find_replaced_model(const site::FolderEdit& edit, const std::string& input, Membership& membership);
// Writes the site's overrides of `current` into the model.yaml of `next`, which does not run yet.
Status carry_overrides(const std::string& folder, const HeldVersion& current, const HeldVersion& next);
// Writes the edits that the site has made since it left `previous` into that version's model.yaml.
Status carry_edits_back(const std::string& folder, const HeldVersion& current, const HeldVersion& previous);
// Stages the membership, and gives its entry of the fleet file its current version.
Status stage_switch(site::FolderEdit& edit, const Membership& membership);
// Deletes the folders of versions that the membership and the fleet file do not name, except that of `coming`.
void remove_old_versions(const std::string& folder, const Membership& membership, const std::string& coming);

}  // namespace tideline::multisite
