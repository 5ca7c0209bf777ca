#include "core/series/round_start.h"

#include <algorithm>
#include <functional>

namespace tideline::series {
namespace {

// The median of three rounds ignores one stall and one lost message.
constexpr std::size_t kRoundsCompared = 3;
// Shorter pauses are jitter.
constexpr float kClearPauseMsMin = 10;
// The pause between rounds over the longest one within a round. An unexpected field needs more, since it may just be slow.
constexpr float kExpectedFieldFactor = 1.5F, kOtherFieldFactor = 10;

}  // namespace

Pause RoundStart::follow(std::size_t part, std::size_t values, std::size_t fields, std::optional<double> pause_ms) {
  if (!after_pause) after_pause = part;
  if (!pause_ms) return Pause::kUnclear;
  pauses_ms.push_back(static_cast<float>(std::min(*pause_ms, 1e12)));
  const bool ends_first_round = pauses_ms.size() == fields && part == after_pause;
  const std::size_t rounds = std::min(kRoundsCompared, pauses_ms.size() / fields);
  std::vector<float> sorted(pauses_ms.end() - static_cast<std::ptrdiff_t>(rounds * fields), pauses_ms.end());
  if (rounds == kRoundsCompared) pauses_ms = sorted;
  pauses_ms.insert(pauses_ms.end(), values - 1, 0);
  if (rounds == 0) return Pause::kUnclear;
  // Only pauses in consecutive rounds show another order.
  const bool followed_pause = after_pause == part;
  if (followed_pause && rounds == kRoundsCompared) after_pause = field;

  std::ranges::partial_sort(sorted, sorted.begin() + static_cast<std::ptrdiff_t>(2 * rounds), std::greater());
  const float between_ms = sorted[rounds / 2], within_ms = sorted[rounds + rounds / 2];
  const bool is_expected = part == 0 || part == field || ends_first_round;
  if (between_ms < kClearPauseMsMin || between_ms <= (is_expected ? kExpectedFieldFactor : kOtherFieldFactor) * within_ms)
    return Pause::kUnclear;
  if (*pause_ms <= (between_ms + within_ms) / 2) return Pause::kWithinRound;
  // After a backlog, whose pauses are all zero, even one within a round stands out.
  if (!is_expected && *pause_ms < sorted[0] / 2) return Pause::kUnclear;
  // Once is a lost message.
  if (followed_pause) field = part;
  after_pause = part;
  return Pause::kBetweenRounds;
}

}  // namespace tideline::series
