// JoinRounds: where a sensor's round of fields begins, when they arrive one by one. A join that once begins in the middle
// would pair the fields of two rounds for ever. Pauses alone can mislead, so it is moved only to the first listed field. A value.
#pragma once

#include <cstddef>
#include <optional>

namespace tideline::series {

struct JoinRounds {
  std::optional<std::size_t> first_field = {};  // that last followed a clear pause
  double longest_pause_ms = 0;                  // within the latest join
  std::size_t field_after_pause = 0;
  std::size_t misaligned = 0;  // joins in a row that had a longer pause inside than behind them
  std::size_t skips_left = 0;  // while it looks for the first field
  std::size_t stragglers = 0;  // since the latest join

  void extend(std::size_t field, double pause_ms) {
    if (pause_ms <= longest_pause_ms) return;
    longest_pause_ms = pause_ms;
    field_after_pause = field;
  }
  // Parts were lost or have expired, so the next one may be from the middle of a round.
  void interrupt(std::size_t fields) { skips_left = first_field ? fields - 1 : 0; }
  // Whether a part may begin a join. Otherwise it belongs to the previous round.
  bool begin(std::size_t field, std::size_t fields, double pause_ms) {
    // Shorter pauses are jitter, and one odd join is a stall of the link.
    constexpr double kPauseMsMin = 10, kClearFactor = 1.5;
    constexpr std::size_t kMisalignedJoins = 3;
    const auto is_longer = [](double one, double other) { return one >= kPauseMsMin && one > kClearFactor * other; };
    if (skips_left == 0) {
      misaligned = field_after_pause == 0 && is_longer(longest_pause_ms, pause_ms) ? misaligned + 1 : 0;
      if (is_longer(pause_ms, longest_pause_ms)) first_field = field;
    }
    if (misaligned >= kMisalignedJoins) {
      first_field = 0;
      misaligned = 0;
      interrupt(fields);
    }
    longest_pause_ms = 0;
    if (skips_left > 0 && field != first_field) {
      --skips_left;
      return false;
    }
    skips_left = 0;
    return true;
  }
};

}  // namespace tideline::series
