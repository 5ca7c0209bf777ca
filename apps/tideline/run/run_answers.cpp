#include "run_answers.h"

#include <algorithm>
#include <cstdio>

#include <fmt/format.h>
#include <unistd.h>

#include "control/api/task_events.h"
#include "core/base/text.h"
#include "core/endpoints/sink_options.h"
#include "runtime/sinks/last_deliveries.h"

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

Status RunAnswers::finish(const Context& context) const {
  if (!publisher_) return {};
  constexpr std::chrono::milliseconds kLookPeriod{5};
  for (answers::LastDeliveries deliveries; deliveries.are_pending(publisher_->sink_statuses(), std::chrono::steady_clock::now());)
    if (context.interrupted.wait_for(kLookPeriod)) break;
  if (context.interrupted.cancelled() && !context.quiet &&
      std::ranges::any_of(publisher_->sink_statuses(), [](const answers::SinkStatus& sink) { return sink.queued > 1; }))
    fmt::print(stderr, "note: waiting for the sinks to take the last events\n");
  const std::vector<std::string> lines = publisher_->finish();
  // When quiet, errors and losses still go to the log.
  if (!context.quiet) {
    for (const std::string& line : publisher_->take_news()) fmt::print(stderr, "note: {}\n", printable(line, kMessageBytesMax));
    for (const std::string& line : lines) fmt::print(stderr, "events to {}\n", printable(line, kMessageBytesMax));
  }
  std::uint64_t lost = 0, queued = 0;
  for (const answers::SinkStatus& sink : publisher_->sink_statuses()) {
    lost += sink.lost;
    if (sink.kind != "orphan") queued += sink.queued;
  }
  if (lost + queued == 0) return {};
  return Error{
      ErrorCode::kDisconnected,
      fmt::format("{} of the events were not delivered{}", lost + queued,
                  queued == 0 ? "" : fmt::format("; the next run with these sinks in this folder sends {} of them", queued))};
}

}  // namespace tideline::app
