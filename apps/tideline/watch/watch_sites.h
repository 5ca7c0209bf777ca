// The options of `watch` that concern several sites: a site's identity, joining a server, and a server's rollouts.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "command.h"
#include "control/multisite/membership.h"
#include "control/multisite/versions.h"

namespace tideline::app {

struct SitesArguments {
  std::string identity;
  std::string join;
  std::string token_file;
  std::string first;
  double trial_s = 0;  // 0: the default
  bool confirms = false;

  bool is_about_rollout() const { return !first.empty() || trial_s > 0 || confirms; }
};

void add_sites_options(CLI::App& command, SitesArguments& arguments);

// Each of these three leaves a running site with the change.
Status settle_identity(const Context& context, const SitesArguments& arguments, const std::string& folder);
// For a folder that is no site yet, and with `wants_model`, it returns the server's model with absolute paths.
Result<multisite::HeldVersion> join_site_to_server(const Context& context, const SitesArguments& arguments,
                                                   const std::string& folder, bool wants_model);
Status leave_site_server(const Context& context, const std::string& folder);

bool is_server(const std::string& folder);
// The name for the node of a new server.
std::string server_node_name(const std::string& folder);
// `infer` returns a model.yaml, for a version without one that does not inherit one either. Returns whether the command has
// changed anything. Without a model, it confirms the present rollout.
Result<bool> roll_out(const Context& context, const SitesArguments& arguments, const std::string& folder,
                      multisite::NewVersion version, const std::function<Result<std::string>()>& infer);
Status roll_back(const Context& context, const std::string& folder);

}  // namespace tideline::app
