// The page of a site, as commands offer it: `--page` and `--page-url`.
#pragma once

#include <memory>
#include <string>

#include "command.h"
#include "fleet/fleet.h"
#include "page/site_page.h"

namespace tideline::app {

struct PageArguments {
  std::string address;  // empty: the default one
  std::string url;      // of a reverse proxy; empty: there is none
};

void add_page_option(CLI::App& command, PageArguments& arguments);

// Says where it is, on standard error. Null: the address is "off", or nobody asked for a page and there cannot be one. `file`:
// the fleet's.
Result<std::unique_ptr<page::SitePage>> open_page(const Context& context, const PageArguments& arguments, const std::string& file,
                                                  const fleet::Fleet& fleet, double time_scale = 1);

}  // namespace tideline::app
