#include "command.h"

#include <cstdio>
#include <cstdlib>
#include <map>

#include <fmt/format.h>
#include <unistd.h>
#include <nlohmann/json.hpp>

#include "cli/overwriting.h"
#include "cli/pages.h"
#include "core/base/error_json.h"
#include "core/base/error_list.h"
#include "core/base/text.h"
#include "options/trust_option.h"

namespace tideline::app {
namespace {

void print_failure(const nlohmann::json& error) {
  const nlohmann::json json{{"ok", false}, {"code", error.at("code")}, {"message", error.at("message")}, {"error", error}};
  fmt::print("{}\n", json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
}

}  // namespace

std::string_view output_name(Output output) {
  switch (output) {
    case Output::kJson: return "json";
    case Output::kCsv: return "csv";
    case Output::kMarkdown: return "markdown";
    case Output::kTable: break;
  }
  return "table";
}

int report(const Context& context, const Error& error) {
  std::string lines = printable(error.message, kMessageBytesMax);
  for (std::size_t at = 0; (at = lines.find(ErrorList::kSeparator, at)) != std::string::npos;)
    lines.replace(at, ErrorList::kSeparator.size(), "\n    also: ");
  fmt::print(stderr, "tideline: {}\n{}", lines, where_pages_are(error.message));
  // A node that has started this process to measure a model reads the error from this line.
  if (context.output == Output::kJson) print_failure(error_json(error));
  return exit_code_of(error);
}

void print_usage_json(std::string_view message) { print_failure({{"code", "USAGE"}, {"message", message}}); }

void on_run(CLI::App& command, Context& context, std::function<Status()> body) {
  command.callback([&command, &context, body = std::move(body)] {
    Status status = refuse_overwriting_arguments(command);
    if (status) status = with_trust(context, body);
    if (!status) context.exit_code = report(context, status.error());
  });
}

void add_output_option(CLI::App& command, Context& context, bool has_table) {
  const std::map<std::string, Output> all{
      {"table", Output::kTable}, {"json", Output::kJson}, {"csv", Output::kCsv}, {"markdown", Output::kMarkdown}};
  std::map<std::string, Output> known;
  for (const auto& [name, output] : all)
    if (has_table || output == Output::kTable || output == Output::kJson) known.emplace(name, output);
  command
      .add_option_function<std::string>(
          "-o,--output", [&context, known](const std::string& value) { context.output = known.at(value); },
          has_table ? "Output format; csv and markdown print the table only" : "Output format")
      ->check(CLI::IsMember(has_table ? std::vector<std::string>{"table", "json", "csv", "markdown"}
                                      : std::vector<std::string>{"table", "json"}))
      ->type_name(has_table ? "table|json|csv|markdown" : "table|json");
}

void print_table(const Context& context, const report::Table& table, std::string_view indent) {
  switch (context.output) {
    case Output::kCsv: fmt::print("{}", table.csv()); break;
    case Output::kMarkdown: fmt::print("{}", table.markdown()); break;
    default: fmt::print("{}", table.text(indent));
  }
}

bool shows_progress(const Context& context) { return !context.quiet && ::isatty(STDERR_FILENO) == 1; }

Progress::Progress(const Context& context, std::string label, std::size_t total)
    : shown_(shows_progress(context)), label_(std::move(label)), total_(total) {}

Progress::~Progress() {
  if (shown_) fmt::print(stderr, "\r\033[K");
}

void Progress::advance_to(std::size_t done, std::string_view note) {
  if (!shown_) return;
  constexpr std::size_t kWidth = 30;
  const std::size_t filled = total_ == 0 ? kWidth : std::min(kWidth, kWidth * done / total_);
  fmt::print(stderr, "\r\033[K{} [{}{}] {}/{} {}", label_, std::string(filled, '#'), std::string(kWidth - filled, '.'), done,
             total_, note);
  std::fflush(stderr);
}

Control StepBar::control() {
  return {.cancel = context_.interrupted, .on_progress = [this](const Step& step) {
            if (!progress_ || step.what != what_) {
              what_ = step.what;
              progress_.emplace(context_, what_, step.total);
            }
            progress_->advance_to(step.done, step.note);
          }};
}

}  // namespace tideline::app
