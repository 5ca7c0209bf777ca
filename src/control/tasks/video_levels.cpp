#include "control/tasks/video_levels.h"

#include <algorithm>

namespace tideline::fleet {
namespace {

// Of the loss that an option leaves unused. The rest is a margin for the error of its fit, and keeps the running checks quiet.
constexpr double kSpendableShare = 0.5;
// In budgets. A level that loses more is no use even in a fade.
constexpr double kLevelLossMax = 3;
// In budgets, for each step of the quantiser: a lower level is never free, although few frames may suggest that.
constexpr double kStepLossMin = 0.05;

// Following spends the same budget.
double planned_loss(const LossyOption& planned, const LossyOptions& lossy) {
  double agreement = planned.agreement;
  for (const FollowingOption& following : lossy.following)
    if (following.is_within_budget && following.option == option_name(planned))
      agreement = std::min(agreement, following.agreement);
  return 1 - agreement;
}

dispatch::VideoLevels levels_below(const LossyOption& planned, const LossyOptions& lossy, double max_loss) {
  dispatch::VideoLevels levels{.income = kSpendableShare * (max_loss - planned_loss(planned, lossy))};
  for (const LossyOption& option : lossy.outside) {
    const int steps = quantiser_in(option) - quantiser_in(planned);
    if (option.variant != planned.variant.substr(0, planned.variant.find(kSceneSeparator)) || steps <= 0) continue;
    if (1 - option.agreement > kLevelLossMax * max_loss) continue;
    levels.lower.push_back(
        {quantiser_in(option), std::max(planned.agreement - option.agreement, steps * kStepLossMin * max_loss)});
  }
  std::ranges::sort(levels.lower, {}, &dispatch::VideoLevels::Level::quantiser);
  for (std::size_t i = 1; i < levels.lower.size(); ++i)
    levels.lower[i].extra_loss = std::max(levels.lower[i].extra_loss, levels.lower[i - 1].extra_loss);
  return levels;
}

}  // namespace

std::map<std::string, dispatch::VideoLevels> video_levels(const LossyOptions& lossy, double max_loss) {
  std::map<std::string, dispatch::VideoLevels> by_option;
  for (const LossyOption& option : lossy.options) {
    if (quantiser_in(option) == 0) continue;
    dispatch::VideoLevels levels = levels_below(option, lossy, max_loss);
    if (levels.income > 0 && !levels.lower.empty()) by_option[option_name(option)] = std::move(levels);
  }
  return by_option;
}

}  // namespace tideline::fleet
