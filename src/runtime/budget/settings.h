// The constants by which an accuracy budget is steered (docs/internals/max-loss.md#steering). A value.
#pragma once

#include <string_view>

#include "core/base/result.h"

namespace tideline::budget {

struct Settings {
  // A quantity that checks raise slowly and lower quickly.
  struct Dial {
    double start = 0;
    double least = 0;
    double most = 0;
    double up = 0;    // after a check without loss
    double down = 0;  // after a disagreement, at most
  };
  Dial quantiser;
  // The coarsest quantiser for a lone visitor.
  double ceiling = 0;
  // Followed frames in a row while anything moves. Below 1 only still frames are followed, and below 0 none.
  Dial following;
  // The budget that the dials are meant for. A smaller one starts finer and rises more slowly.
  double usual_loss = 0;
  // Shares of the results that are checked: at random, and where a check tells most.
  double random_share = 0;
  double chosen_share = 0;
  // A box is doubtful if its score is less than this above the threshold.
  double doubt = 0;
  // Until withdrawn video or following is tried again.
  double pause_s = 0;
  // For benchmarks: a recording gets the outcome of each check so many results late.
  double check_delay = 0;
  // For tests: while costs are frozen, the time of int8 and bfloat16 over the original's.
  double frozen_quick_time = 1;
};

// Among fewer, one flickering box puts the agreement below the budget.
inline constexpr std::size_t kTellingChecks = 15;

inline constexpr const char* kSettingsVariable = "TIDELINE_BUDGET_SETTINGS";

Settings default_settings();
// The defaults, with changes such as "quantiser.up=0,check_delay=10".
Result<Settings> parse_settings(std::string_view changes);
// The same for kSettingsVariable, with which benchmarks and tests switch rules off.
Result<Settings> settings_of_environment();

}  // namespace tideline::budget
