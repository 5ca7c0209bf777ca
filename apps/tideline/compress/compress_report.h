// The outcome of `compress` as text, JSON and a page. `out` is the written model.
#pragma once

#include <string>

#include "command.h"
#include "core/report/page.h"
#include "models/compress/run/compress.h"

namespace tideline::app {

std::string trial_text(const compression::Trial& trial);
// Why the outcome is not usable.
std::string missed_limit_text(const compression::Request& request, const compression::Outcome& outcome, const std::string& out);
void print_compression(const Context& context, const compression::Request& request, const compression::Outcome& outcome,
                       const std::string& out);
report::Page compression_page(const compression::Request& request, const compression::Outcome& outcome, const std::string& out);

}  // namespace tideline::app
