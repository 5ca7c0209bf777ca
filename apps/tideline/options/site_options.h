// Site folders (control/site) on the command line.
#pragma once

#include <memory>
#include <string>

#include "command.h"
#include "control/site/host.h"
#include "fleet/fleet_page.h"

namespace tideline::app {

// The argument FILE of the `fleet` commands. `file` gets a folder's fleet file.
void add_fleet_argument(CLI::App& command, std::string& file);
// Call it before anything is read from a site's folder: root becomes its owner (control/site/owner.h).
Status enter_site(const Context& context, const std::string& folder);
// Also enters a site, and gives the context its credentials and open networks.
Result<std::unique_ptr<site::Host>> open_host(Context& context, const std::string& fleet_file);

// The given options as a site stores them, with absolute paths.
site::Texts options_to_store(PageArguments page);
// The default limits of the visit history, in that form.
site::Texts default_history_options();
// Fills in those that the command line has left out.
Status apply_stored_options(const std::string& folder, const site::Settings& settings, PageArguments& page);

}  // namespace tideline::app
