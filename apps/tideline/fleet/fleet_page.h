// The dashboard as commands offer it: `--dashboard`, `--dashboard-url` and the flags of http_options.h.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "command.h"
#include "control/coordinator/coordinator.h"
#include "control/dashboard/site_page.h"
#include "net/http/protection.h"
#include "planning/fleet/fleet.h"

namespace tideline::app {

struct PageArguments {
  std::string address;                   // empty: the default one
  std::string url;                       // of a reverse proxy; empty: there is none
  std::string embedders = {};            // --dashboard-embed
  http::SecurityFiles http;              // also for the endpoints for pictures and readings
  std::vector<IpNetwork> open_to = {};   // likewise
  bool edits = false;                    // --dashboard-edit
  std::optional<int> history_days = {};  // 0: visits are not recorded
  std::optional<std::string> history_bytes = {};
  bool edits_by_default = false;
  bool records_all_visits = false;  // as in site::Settings
};

void add_page_option(CLI::App& command, PageArguments& arguments);

// kInvalidArgument for keys or logins that would open nothing of this fleet.
Status check_credentials_apply(const PageArguments& arguments, const fleet::Fleet& fleet);

// Prints the dashboard's address, and how to get in, on standard error.
// Null: the address is "off", or none was given and the default cannot be
// opened. `file`: the fleet's. `history_file`: for its visits; empty: they are kept in memory.
Result<std::unique_ptr<page::SitePage>> open_page(const Context& context, const PageArguments& arguments, const std::string& file,
                                                  const fleet::Fleet& fleet, const http::Protection& protection,
                                                  double time_scale = 1, const std::string& history_file = {});

// Lets the dashboard edit `file` while the result lives, if the arguments ask for it. `page` may be null.
[[nodiscard]] std::shared_ptr<void> allow_page_edits(page::SitePage* page, const PageArguments& arguments,
                                                     const std::string& file, page::PageEditor::Ask ask);

// Shows a coordinator's fleet on the dashboard, and the new site after each reload.
class PageFollower {
 public:
  using PlanOptions = std::function<fleet::FleetPlanOptions(const fleet::Fleet& site)>;
  // `page` may be null. Both must outlive it.
  PageFollower(page::SitePage* page, const fleet::Coordinator& coordinator, PlanOptions plan_options)
      : page_(page), coordinator_(coordinator), plan_options_(std::move(plan_options)) {}
  void update();

 private:
  page::SitePage* const page_;
  const fleet::Coordinator& coordinator_;
  const PlanOptions plan_options_;
  std::shared_ptr<const fleet::FleetView> first_;  // of the site that is shown
  std::shared_ptr<void> showing_;
};

// A coordinator's news go to the log, and to the dashboard if there is one.
void report_news(const std::vector<std::string>& news, page::SitePage* page);

}  // namespace tideline::app
