#include "control/api/following_trial.h"

#include <chrono>

#include <fmt/format.h>

#include "core/tensor/lists.h"

namespace tideline {
namespace {

// At the rate of the sample, more would leave over a second between two runs.
constexpr std::uint32_t kFollowedFramesMax = 4;
// Above this share of runs, the flow and the checks cost what following saves.
constexpr double kRunShareMax = 0.85;

}  // namespace

FollowingOption FollowingTrial::run(const std::string& option, const FrameResults& results) const {
  FollowingOption tried{.option = option, .is_within_budget = false};
  for (std::uint32_t limit = kFollowedFramesMax; limit > 0 && !tried.is_within_budget; --limit) {
    BoxFollower follower(threshold, [limit](const std::string&) { return limit; });
    SceneAgreement agreement = no_evidence;
    double runs = 0;
    for (std::size_t i = 0; i < frames.size(); ++i) {
      const Millis time(1e3 * static_cast<double>(i) / rate_hz);
      const PictureGates::Decision decision = follower.decide(frames[i], std::chrono::duration_cast<Nanos>(time));
      if (decision.own) decision.own->set({.outputs = copies_of(results[i])});
      const auto followed = decision.follow ? decision.follow(*decision.known->get()) : std::nullopt;
      agreement.add(reference[i], followed ? *followed : results[i]);
      runs += followed ? 0 : 1;
    }
    const double run_share = runs / static_cast<double>(frames.size());
    const bool saves = run_share <= kRunShareMax;
    tried = {option, limit, run_share, agreement.overall(), agreement.strict(), saves && agreement.is_within(max_loss)};
    if (!saves) break;
  }
  return tried;
}

std::string refusal_text(const FollowingOption& refused) {
  return fmt::format("no following: it {}, with {:.1f} % agreement{} when the model runs on {:.0f} % of the frames",
                     refused.run_share > kRunShareMax ? "saves too little" : "is not safely within the budget",
                     100 * refused.agreement, refused.strict ? fmt::format(" (strictly {:.1f} %)", 100 * *refused.strict) : "",
                     100 * refused.run_share);
}

}  // namespace tideline
