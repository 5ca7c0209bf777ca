#include "run_answers.h"

#include <algorithm>
#include <cstdio>

#include <fmt/format.h>
#include <unistd.h>

#include "control/api/task_events.h"
#include "core/base/text.h"
#include "core/endpoints/sink_options.h"

namespace tideline::app {

Result<RunAnswers> RunAnswers::open(const Context& context, const std::vector<std::string>& answers, const std::string& model) {
  RunAnswers opened;
  TIDELINE_TRY(std::vector<answers::AnswerSink> sinks, answers::parse_sink_options(answers));
  const bool is_on_output = std::ranges::any_of(sinks, answers::is_standard_output);
  if (is_on_output && !is_prose(context))
    return Error{ErrorCode::kInvalidArgument, "--events - and -o both write to standard output: send the events to a file"};
  TIDELINE_TRY(opened.publisher_, open_task_publisher(std::move(sinks), model));
  opened.uses_standard_output_ = is_on_output;
  if (is_on_output) {
    std::fflush(stdout);
    (void)::dup2(STDERR_FILENO, STDOUT_FILENO);
  }
  return opened;
}

void RunAnswers::finish(const Context& context) const {
  if (!publisher_) return;
  const std::vector<std::string> lines = publisher_->finish();
  if (context.quiet) return;  // errors and losses still go to the log
  for (const std::string& line : publisher_->take_news()) fmt::print(stderr, "note: {}\n", printable(line, kMessageBytesMax));
  for (const std::string& line : lines) fmt::print(stderr, "events to {}\n", printable(line, kMessageBytesMax));
}

}  // namespace tideline::app
