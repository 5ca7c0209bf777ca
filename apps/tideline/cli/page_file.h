// --report FILE.html: one page (core/report/page.h) with the pictures of what a command has found out.
#pragma once

#include <string>

#include "command.h"
#include "core/report/page.h"

namespace tideline::app {

// `what` is on the page: "the plan, what each cut would cost". A folder that is not there is refused before the work begins.
void add_report_option(CLI::App& command, std::string& file, const std::string& what);
// Nothing for an empty `file`.
Status write_page(const Context& context, const std::string& file, report::Page page);

}  // namespace tideline::app
