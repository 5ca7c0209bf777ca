#include "train_job.h"

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/log_level.h"
#include "core/platform/files.h"
#include "core/platform/process.h"
#include "net/transport/transport.h"

namespace tideline::app {

Result<std::string> train_job(const Context& context, const std::string& program, const train::Job& job,
                              const std::string& folder, std::string_view what) {
  const std::string file = folder + "/job.yaml", out = folder + "/trained";
  TIDELINE_CHECK_OK(write_file_atomic(file, train::write_job(job)));
  std::vector<std::string> words{program, "run", file, "--out", out, "-o", "csv"};
  if (context.quiet) words.emplace_back("--quiet");
  pass_on_log_level(words);
  TIDELINE_TRY(Process training, Process::start({.words = words, .pipe_output = true}));
  // Its table is of no use here: the caller measures the accuracy.
  while (true) {
    const auto line = training.read_line(deadline_in(std::chrono::hours(24 * 365)), context.interrupted);
    if (line) continue;
    if (line.error().code == ErrorCode::kCancelled) return line.error();
    break;
  }
  const auto end = training.wait(deadline_in(std::chrono::seconds(10)));
  if (!end || !end->good())
    return Error{
        end && end->exit_code == kExitBadInput ? ErrorCode::kInvalidArgument : ErrorCode::kInternal,
        fmt::format("{} was not trained: tideline-train ended with {}", what, end ? to_string(*end) : "an unknown status")};
  return read_file(out + "/trained.onnx", limits::kTrainModelBytesMax);
}

}  // namespace tideline::app
