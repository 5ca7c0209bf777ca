// tideline manual: the manual page.
#include <memory>

#include <fmt/format.h>

#include "commands.h"
#include "manual.h"

namespace tideline::app {

void add_manual_command(CLI::App& app, Context& context) {
  CLI::App* command = app.add_subcommand("manual", "Print the manual page: every command with its options and examples");
  const auto markdown = std::make_shared<bool>(false);
  command->add_flag("--markdown", *markdown, "Print Markdown instead of a man page");
  command->footer(
      "Examples:\n"
      "  tideline manual | man -l -  # the same as `man tideline` after installation\n"
      "  tideline manual >/usr/local/share/man/man1/tideline.1");
  on_run(*command, context, [&app, markdown]() -> Status {
    fmt::print("{}", *markdown ? manual_markdown(app.tree()) : manual_page(app.tree()));
    return {};
  });
}

}  // namespace tideline::app
