// The tideline-train binary: coordinator and workers of training, apart from `tideline` because of the library it links.
//   tideline-train run JOB       what `tideline train JOB` starts
//   tideline-train worker        one or several workers; what `run` starts
//   tideline-train compress      what `tideline compress` starts for methods that train
//   tideline-train privacy       what `tideline privacy` starts
#include <cstdio>
#include <exception>

#include <fmt/format.h>

#include "../tideline/cli/output.h"
#include "../tideline/cli/signals.h"
#include "cli/hidden_arguments.h"
#include "core/platform/open_files.h"
#include "core/version/version.h"
#include "train_commands.h"

namespace tideline::app {
namespace {

int run(int argc, char** argv) {
  static Context context;
  raise_open_file_limit();
  block_signals();
  guard_output([] { return context.output == Output::kJson; });
  CLI::App app("Coordinator and workers of training; started by `tideline train`.", "tideline-train");
  app.set_version_flag("--version", std::string("tideline-train ") + tideline::version());
  app.add_flag("-q,--quiet", context.quiet, "Print no progress or notes to standard error");
  app.require_subcommand(1);
  app.fallthrough();
  add_run_training_command(app, context);
  add_worker_command(app, context);
  add_compress_training_command(app, context);
  add_privacy_training_command(app, context);
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    app.exit(error);
    return error.get_exit_code() == 0 ? kExitOk : kExitUsage;
  }
  const std::string failed = finish_output();
  if (failed.empty()) return context.exit_code;
  fmt::print(stderr, "tideline: cannot write to standard output: {}\n", failed);
  return context.exit_code == kExitOk ? kExitFailure : context.exit_code;
}

}  // namespace
}  // namespace tideline::app

int main(int argc, char** argv) {
  tideline::app::HiddenArguments arguments(argc, argv);
  argv = arguments.argv();
  try {
    return tideline::app::run(argc, argv);
  } catch (const std::bad_alloc&) {
    fmt::print(stderr, "tideline: out of memory\n");
    return tideline::kExitResourceLimit;
  } catch (const std::exception& error) {
    fmt::print(stderr, "tideline: internal error: {}\n", error.what());
    return tideline::kExitFailure;
  }
}
