// The model version that a site's last update has replaced, in its folder `previous` (docs/guides/sites.md). Stateless.
#pragma once

#include <optional>
#include <string>

#include "control/watch/site_editor.h"

namespace tideline::watch {

// The site's model whose tasks the command line gives to `site.model`, if that has the same ops, and so can use its settings.
std::optional<std::size_t> retrained_model_of(const StoredSite& stored, const Site& site);

// For a model with other ops that replaces `stored` under its name: kInvalidArgument if its files or its family need another
// normalisation than the model.yaml that it would keep.
Status check_settings_fit(const fleet::FleetModel& stored, const std::string& model, const CancelToken& cancel);

// For an edit that may have given tasks another model version. It keeps the version that they had, and removes a list of labels
// that only repeats the names in that version's files. `stored`: the site before the edit.
Status retire_replaced_model(site::FolderEdit& edit, const StoredSite& stored);

// Exchanges the previous version and its successor.
Result<EditedSite> restore_previous_model(site::FolderEdit& edit, const StoredSite& stored);

}  // namespace tideline::watch
