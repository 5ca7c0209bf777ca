#include "runtime/dispatch/loss_account.h"

#include <algorithm>

namespace tideline::dispatch {

void LossAccount::add(double amount) {
  // An option with a small income must not take away what another one has saved.
  balance_ = std::max(balance_, std::min(balance_ + amount, kSavedResultsMax * income_));
}

void LossAccount::earn(const VideoLevels& levels) {
  income_ = levels.income;
  unmatched_ = std::min(unmatched_ + 1, kSavedResultsMax);
  add(income_);
}

void LossAccount::earn_exact() {
  if (unmatched_ < 1) return;
  unmatched_ -= 1;
  add(income_ / 2);
}

std::uint8_t LossAccount::spend(const VideoLevels& levels, std::size_t wanted) {
  for (std::size_t count = std::min(wanted, levels.lower.size()); count > 0; --count) {
    const VideoLevels::Level& level = levels.lower[count - 1];
    if (level.extra_loss > balance_) continue;
    balance_ -= level.extra_loss;
    return level.quantiser;
  }
  return 0;
}

}  // namespace tideline::dispatch
