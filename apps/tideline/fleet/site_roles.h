// SiteRoles: what a running site does beside its tasks, as the server of other sites or as one that has joined a server. For any
// other fleet it only knows the site's name. Not thread-safe.
#pragma once

#include <future>
#include <memory>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "control/dashboard/site_page.h"
#include "control/launch/fleet_reload.h"
#include "control/multisite/follower.h"
#include "control/multisite/server.h"
#include "control/site/host.h"

namespace tideline::app {

class SiteRoles {
 public:
  // Before the coordinator starts with `setup`. `page` may be null.
  static Result<SiteRoles> open(const site::Host& host, fleet::CoordinatorSetup& setup, page::SitePage* page);

  // For the site's Reception, which must not outlive this.
  authority::IssuerHooks hooks() const { return server_ ? server_->hooks() : authority::IssuerHooks(); }
  // Follows the site's server while the result lives. Both arguments must outlive that.
  Result<std::shared_ptr<void>> follow_server(const fleet::Coordinator& coordinator, fleet::Reloader& reloader);
  // Publishes the alarms of a server. Returns lines for the log.
  std::vector<std::string> update(const fleet::Coordinator& coordinator);
  // Adds the keys `site`, `sites`, `rollout` and `server` to the coordinator's reply to `status`.
  std::future<std::string> complete_status(std::future<std::string> reply) const;

 private:
  std::string fleet_file_;
  std::string folder_;
  std::string name_;  // may be empty
  std::shared_ptr<multisite::Server> server_;
  std::shared_ptr<multisite::SpotChecks> checks_;  // set if it has joined
  std::weak_ptr<multisite::Follower> follower_;
};

// These keys, for people.
void print_site_roles(const nlohmann::ordered_json& status);

}  // namespace tideline::app
