// The parts of `watch` that concern several sites: a site's identity, joining a server, and a server's start and rollouts.
#pragma once

#include <string>

#include "watch/watch_steps.h"

namespace tideline::app {

void add_sites_options(CLI::App& command, SitesArguments& arguments);

// These leave a running site with the change, and `arguments` with the rest of the command line.
// --identity, --join and --unset join. A new site that names no model gets the server's.
Status apply_membership_options(const Context& context, WatchArguments& arguments);
// On a server, a model without a source or a task is for its sites.
Status apply_rollout_options(const Context& context, WatchArguments& arguments);

bool is_server(const std::string& folder);
// A site without a source, for other sites to join.
Status start_new_server(Context& context, const WatchArguments& arguments);
// --previous on a server. It runs the server unless that runs already.
Status roll_back(Context& context, const WatchArguments& arguments);

}  // namespace tideline::app
