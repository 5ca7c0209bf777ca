// `watch --phone`: a site's dashboard on the local network, behind a login. `dashboard` is as in site::Settings. Stateless.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "control/site/folder.h"
#include "control/site/folder_edit.h"

namespace tideline::watch {

struct PhoneAccess {
  std::uint16_t port = 0;      // of the running dashboard, or the default; used unless the site has stored one
  bool keeps_address = false;  // it is given in the same command
};

// A login that the site has already stays in use. The generated one is stored in any case, and marks the site as opened.
Status open_to_phone(site::FolderEdit& edit, const PhoneAccess& access, site::Texts& dashboard, std::vector<std::string>& notes);
// Returns to loopback, and deletes a generated login. Returns whether the dashboard was open.
Result<bool> close_to_phone(site::FolderEdit& edit, site::Texts& dashboard);
// --unset dashboard-edit. Returns whether it was set.
bool unset_dashboard_edit(const site::FolderEdit& edit, site::Texts& dashboard);

}  // namespace tideline::watch
