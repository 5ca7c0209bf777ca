// What every subcommand shares: where its output goes, how its errors end, and progress on a terminal.
//
// A subcommand is one file cmd_NAME.cpp with one function add_NAME_command(CLI::App&, Context&), listed in commands.h.
// Data goes to standard output, everything else to standard error; nothing but main() ends the process.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "cli/command_line.h"
#include "core/base/cancel.h"
#include "core/base/control.h"
#include "core/base/error_kinds.h"
#include "core/base/result.h"
#include "core/report/table.h"
#include "net/access/node_access.h"

namespace tideline::app {

enum class Output { kTable, kJson, kCsv, kMarkdown };
// As -o takes it.
std::string_view output_name(Output output);

struct Context {
  Output output = Output::kTable;
  bool quiet = false;
  // Cancelled by Ctrl-C and SIGTERM.
  CancelToken interrupted;
  // What main() returns unless run() set something else.
  int exit_code = kExitOk;
  // The value of --trust (trust_option.h), and the opened folder while the command runs.
  std::string trust_folder = {};
  std::shared_ptr<trust::Credentials> credentials = nullptr;
  // The values of --open-to.
  std::vector<IpNetwork> open_to = {};

  NodeAccess access() const { return {credentials, open_to}; }
};

// What an error message may show of itself.
inline constexpr std::size_t kMessageBytesMax = 4096;
// One sentence on standard error; with -o json also the line {"ok":false,"code","message","error":error_json()} on standard
// output. Returns the exit code.
int report(const Context& context, const Error& error);
// That line for a wrong command line, whose code is USAGE.
void print_usage_json(std::string_view message);
// Sets the command's callback: runs `body` and turns its error into an exit code.
void on_run(CLI::App& command, Context& context, std::function<Status()> body);
// Adds -o/--output table|json to a command; with `has_table`, whose answer is one table, csv and markdown too.
void add_output_option(CLI::App& command, Context& context, bool has_table = false);
// True when people read what is printed: everything may be said, and not only the one table.
inline bool is_prose(const Context& context) { return context.output == Output::kTable || context.output == Output::kMarkdown; }
inline bool is_csv(const Context& context) { return context.output == Output::kCsv; }
// On standard output, as -o says. REQUIRES: not JSON.
void print_table(const Context& context, const report::Table& table, std::string_view indent = "");
// True when standard error is a terminal and --quiet is not given.
bool shows_progress(const Context& context);

// A one-line progress bar on standard error; does nothing unless shows_progress(). Clears its line at the end.
class Progress {
 public:
  Progress(const Context& context, std::string label, std::size_t total);
  ~Progress();
  Progress(const Progress&) = delete;
  Progress& operator=(const Progress&) = delete;
  void advance_to(std::size_t done, std::string_view note = "");

 private:
  bool shown_;
  std::string label_;
  std::size_t total_;
};

// The steps of a call into the session library, each as a Progress; its control() also hands on Ctrl-C. As a temporary in the
// call it lives just as long as that:
//   TIDELINE_TRY(const LoadedModel loaded, load_model(arguments, StepBar(context).control()));
class StepBar {
 public:
  explicit StepBar(const Context& context) : context_(context) {}
  // Refers to this.
  Control control();

 private:
  const Context& context_;
  std::string what_;
  std::optional<Progress> progress_;
};

}  // namespace tideline::app
