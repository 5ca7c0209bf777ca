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
// Also gives the context the site's credentials.
Result<std::unique_ptr<site::Host>> open_host(Context& context, const std::string& fleet_file);

// The given options as a site stores them, with absolute paths.
site::Texts options_to_store(PageArguments page);
// Fills in those that the command line has left out.
Status apply_stored_options(const site::Host& host, PageArguments& page);

}  // namespace tideline::app
