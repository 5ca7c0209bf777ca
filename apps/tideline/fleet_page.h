// The page of a site, as commands offer it: `--page` and `--page-url`.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "command.h"
#include "control/dashboard/site_page.h"
#include "planning/fleet/fleet.h"

namespace tideline::app {

struct PageArguments {
  std::string address;  // empty: the default one
  std::string url;      // of a reverse proxy; empty: there is none
};

void add_page_option(CLI::App& command, PageArguments& arguments);

// Prints the dashboard's address on standard error. Null: the address is "off", or none was given and the default cannot be
// opened. `file`: the fleet's.
Result<std::unique_ptr<page::SitePage>> open_page(const Context& context, const PageArguments& arguments, const std::string& file,
                                                  const fleet::Fleet& fleet, double time_scale = 1);

// A coordinator's news go to the log, and to the dashboard if there is one.
void report_news(const std::vector<std::string>& news, page::SitePage* page);

}  // namespace tideline::app
