// The commands of `tideline-demo`: those that `make demo` needs, so that it compiles less.
#include "../tideline/commands.h"

namespace tideline::app {

void add_commands(CLI::App& app, Context& context) {
  add_local_command(app, context);
  add_node_command(app, context);
}

}  // namespace tideline::app
