// The manual page, written from the tree of commands itself: nothing is listed twice.
#pragma once

#include <string>

// CLI11's own.
namespace CLI {
class App;
}

namespace tideline::app {

// tideline(1) as roff for `man`: every command with its options and examples.
std::string manual_page(const ::CLI::App& app);
// The same in Markdown: docs/reference/commands.md.
std::string manual_markdown(const ::CLI::App& app);

}  // namespace tideline::app
