// What --report and --reader make of a run's answers: the words in each text box, and a page with the picture, the verdict and
// where the time went.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "command.h"
#include "control/api/run.h"
#include "core/platform/temp_folder.h"
#include "model_options.h"
#include "plan_page.h"
#include "run_timeline.h"

namespace tideline::app {

// The folder that a run writes its answers to: --save-output, or one for as long as this lives where only the report wants them.
class AnswerFolder {
 public:
  static Result<AnswerFolder> make(const RunArguments& arguments, RunSettings& settings);
  const std::string& path() const { return path_; }

 private:
  std::string path_;
  std::optional<TempFolder> own_;
};

// Adds `text` and `text_score` to each text box of the answers in the folder, and prints them where people read. Nothing without
// --reader.
Status read_texts(const Context& context, const RunArguments& arguments, const std::string& answers);

// Nothing without --report. `plan` is absent where nothing was predicted; `advice` is what follows from what was measured.
Status write_run_page(const Context& context, const RunArguments& arguments, const RunReport& report, const PlanAnswer& plan,
                      const std::vector<std::string>& advice, const std::string& answers, const Cluster& cluster,
                      const Replay& replay);

}  // namespace tideline::app
