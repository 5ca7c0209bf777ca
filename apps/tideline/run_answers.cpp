#include "run_answers.h"

#include <algorithm>
#include <cstdio>
#include <filesystem>

#include <fmt/format.h>
#include <unistd.h>

#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/text.h"

namespace tideline::app {
namespace {

// "det.v2.onnx" is the task "det.v2"; what no name may have is '_'.
std::string task_of(const std::string& model) {
  std::string name = std::filesystem::path(model).stem().string().substr(0, 63);
  for (char& each : name)
    if (!is_name("a" + std::string(1, each))) each = '_';
  return is_name(name) ? name : "run";
}

}  // namespace

void add_answers_option(CLI::App& command, std::vector<std::string>& answers) {
  command
      .add_option("--events,--answers", answers,
                  "Publish each result as a JSON event to this sink (repeatable): a file, - for standard output, "
                  "mqtt://HOST:PORT/TOPIC, http://.., or a sink as in fleet.yaml, such as '{pictures: seen, classes: [person]}'")
      ->type_name("SINK")
      ->further([](const std::string&) { return false; })
      ->take_all();
}

void add_zone_option(CLI::App& command, std::vector<std::string>& zones) {
  command
      .add_option("--zone", zones,
                  "A polygon in the image, with coordinates from 0 to 1 (repeatable): drive=0,0.5,1,0.5,1,1. Sinks with "
                  "`visits: true` get an event when an object enters or leaves it. Append ,min_stay=5s to ignore shorter stays")
      ->type_name("NAME=X,Y,..")
      ->further([](const std::string&) { return false; })
      ->take_all();
}

Result<RunAnswers> RunAnswers::open(const Context& context, const std::vector<std::string>& answers, const std::string& model,
                                    RunSettings& settings) {
  RunAnswers opened;
  if (answers.empty()) return opened;
  if (answers.size() > limits::kAnswerSinksMax)
    return Error{ErrorCode::kInvalidArgument, fmt::format("--events (--answers): at most {} sinks", limits::kAnswerSinksMax)};
  std::vector<answers::AnswerSink> places;
  for (const std::string& text : answers) {
    TIDELINE_TRY(answers::AnswerSink place, answers::parse_answer_sink(text));
    if (std::find(places.begin(), places.end(), place) == places.end()) places.push_back(std::move(place));
  }
  const bool is_on_output = std::any_of(places.begin(), places.end(), [](const answers::AnswerSink& place) {
    return place.kind == answers::AnswerSink::Kind::kFile && place.target == "-";
  });
  if (is_on_output && !is_prose(context))
    return Error{ErrorCode::kInvalidArgument, "--events - and -o both write to standard output: send the events to a file"};
  settings.task = task_of(model);
  TIDELINE_TRY(opened.publisher_, EventPublisher::open(std::move(places), settings.task + ".answers"));
  settings.publisher = opened.publisher_.get();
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
