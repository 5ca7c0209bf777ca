#include "trainer_child.h"

#include <csignal>
#include <utility>

#include <fmt/format.h>

#include "core/platform/process.h"

namespace tideline::app {

Status run_in_trainer(Context& context, const std::string& program, const std::string& subcommand,
                      const std::vector<std::string>& arguments, std::string_view memory_option) {
  std::vector<std::string> words{program, subcommand, "-o", std::string(output_name(context.output))};
  if (context.quiet) words.emplace_back("--quiet");
  words.insert(words.end(), arguments.begin(), arguments.end());
  constexpr std::chrono::milliseconds kInterruptCheck{100};
  TIDELINE_TRY(Process child, Process::start({.words = std::move(words)}));
  std::optional<ProcessEnd> end;
  for (bool has_signalled = false; !(end = child.wait(std::chrono::steady_clock::now() + kInterruptCheck));)
    if (context.interrupted.cancelled() && !std::exchange(has_signalled, true)) child.signal(SIGTERM);
  if (end->signal != 0) {
    TIDELINE_CHECK_OK(Control{.cancel = context.interrupted}.check());
    return Error{end->signal == SIGKILL ? ErrorCode::kOverloaded : ErrorCode::kInternal,
                 fmt::format("tideline-train ended with {}{}", to_string(*end),
                             end->signal == SIGKILL ? fmt::format("; if memory ran out, lower {}", memory_option) : "")};
  }
  context.exit_code = end->exit_code;
  return {};
}

}  // namespace tideline::app
