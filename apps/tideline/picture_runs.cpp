#include "picture_runs.h"

#include <algorithm>

#include <fmt/format.h>

#include "models/load/unsplit.h"
#include "models/load/verdict.h"
#include "net/transport/transport.h"

namespace tideline::app {

Result<Verification> run_pictures(const PictureRuns& runs, const LoadedModel& loaded, const Control& control,
                                  const RunPicture& run) {
  TIDELINE_TRY(const Millis timeout, parse_duration(runs.timeout));
  Verification verification;
  std::vector<Tensor> reference;
  if (runs.verify) {
    TIDELINE_TRY(Unsplit unsplit, Unsplit::load(loaded));
    TIDELINE_TRY(reference, unsplit.run(loaded.sample, control.cancel));
    verification.narrowest = narrowest_float(loaded.model.graph());
  }
  for (std::uint32_t request = 0; request <= runs.requests; ++request) {
    control.report({"Running", request, runs.requests, ""});
    TIDELINE_TRY(const std::vector<Tensor> outputs,
                 run(deadline_in(std::chrono::duration_cast<Nanos>(timeout)), control.cancel, request > 0));
    if (!runs.verify) continue;
    if (outputs.size() != reference.size()) verification.add_unlike();
    for (std::size_t i = 0; i < std::min(outputs.size(), reference.size()); ++i) verification.add(reference[i], outputs[i]);
  }
  TIDELINE_CHECK_OK(find_cause(loaded, control.cancel, verification));
  return verification;
}

std::string verdict_of(const Verification& verification) {
  const Difference& difference = verification.difference;
  if (difference.is_identical) return "The results match the unsplit model bit for bit.";
  if (verification.holds())
    return fmt::format("The results match the unsplit model within {:.2g} of the largest value.", difference.relative);
  return fmt::format("The results DIFFER from the unsplit model by {:.2g} of the largest value.", difference.relative);
}

}  // namespace tideline::app
