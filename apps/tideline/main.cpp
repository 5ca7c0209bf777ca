// The tideline binary: builds the command line, runs one subcommand, returns its exit code.
#include <cstdio>
#include <exception>
#include <system_error>

#include <fmt/format.h>

#include "cli/hidden_arguments.h"
#include "cli/output.h"
#include "cli/readiness.h"
#include "cli/signals.h"
#include "cli/usage_secrets.h"
#include "commands.h"
#include "core/base/frozen_costs.h"
#include "core/platform/open_files.h"
#include "core/version/version.h"
#include "options/task_options.h"
#include "shell/completion.h"

namespace tideline::app {
namespace {

// Whether the command line asks for JSON, be the rest of it as wrong as it may.
bool wants_json(int argc, char** argv) {
  for (int i = 1; i < argc; ++i) {
    const std::string_view word = argv[i];
    if (word == "-ojson" || word == "-o=json" || word == "--output=json") return true;
    if ((word == "-o" || word == "--output") && i + 1 < argc && std::string_view(argv[i + 1]) == "json") return true;
  }
  return false;
}

// How many arguments name standard input.
int reads_standard_input(int argc, char** argv) {
  int count = 0;
  for (int i = 1; i < argc; ++i) {
    const std::string_view word = argv[i];
    if (word == "-" || word.ends_with("=-")) ++count;
  }
  return count;
}

int run(int argc, char** argv) {
  // Outlives this function: what is printed is written out after it.
  static Context context;
  raise_open_file_limit();
  take_notify_socket();
  watch_signals(context.interrupted);
  guard_output([] { return context.output == Output::kJson; });

  CLI::App app("Finds where each layer of a neural network should run (device, edge or cloud), and runs it there.", "tideline");
  app.set_version_flag("--version", std::string("tideline ") + tideline::version());
  app.add_flag("-q,--quiet", context.quiet, "Print no progress or notes to standard error");
  app.require_subcommand(1);
  app.set_help_all_flag("--help-all", "Print help with all subcommands and options");
  app.fallthrough();
  add_commands(app, context);

  std::string refusal;
  if (const Status valid = check_frozen_costs(); !valid) refusal = valid.error().message;
  if (reads_standard_input(argc, argv) > 1) refusal = "only one file can be - (standard input)";
  if (has_join_token({argv, argv + argc}))
    refusal = "other users can read a token on the command line; give --token-file the name of a file that holds it";
  if (!refusal.empty()) {
    if (wants_json(argc, argv)) print_usage_json(refusal);
    fmt::print(stderr, "tideline: {}\n", refusal);
    return kExitUsage;
  }
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() == 0) return app.exit(error);
    const int first = argc > 2 && std::string_view(argv[1]) == "help" ? 2 : 1;
    std::string word = unknown_command(app.tree(), {argv + first, argv + argc});
    if (word.empty()) word = unknown_option(app.tree(), {argv + 1, argv + argc});
    if (word.empty()) word = explained_exclusion(error.what());
    word = without_secrets(std::move(word), {argv, argv + argc});
    if (wants_json(argc, argv)) print_usage_json(word.empty() ? error.what() : word);
    if (word.empty())
      app.exit(error);
    else
      fmt::print(stderr, "tideline: {}\n", word);
    return kExitUsage;
  }
  // Without a command, the overview is a usage message.
  return argc > 1 ? context.exit_code : kExitUsage;
}

// What was printed must have arrived: a full disk may show itself only now.
int finished(int exit_code) {
  const std::string failed = finish_output();
  if (failed.empty()) return exit_code;
  fmt::print(stderr, "tideline: cannot write to standard output: {}\n", failed);
  return exit_code == kExitOk ? kExitFailure : exit_code;
}

int fail(int argc, char** argv, const Error& error) {
  return finished(report({.output = wants_json(argc, argv) ? Output::kJson : Output::kTable}, error));
}

}  // namespace
}  // namespace tideline::app

int main(int argc, char** argv) {
  tideline::app::HiddenArguments arguments(argc, argv);
  argv = arguments.argv();
  try {
    return tideline::app::finished(tideline::app::run(argc, argv));
  } catch (const std::bad_alloc&) {
    return tideline::app::fail(argc, argv, {tideline::ErrorCode::kOverloaded, "out of memory"});
  } catch (const std::system_error& error) {
    // Also a stream that takes no more in the middle of the output.
    const std::string failed = tideline::app::finish_output();
    fmt::print(stderr, "tideline: {}\n", failed.empty() ? error.what() : "cannot write to standard output: " + failed);
    return tideline::kExitFailure;
  } catch (const std::exception& error) {
    return tideline::app::fail(argc, argv, {tideline::ErrorCode::kInternal, fmt::format("internal error: {}", error.what())});
  }
}
