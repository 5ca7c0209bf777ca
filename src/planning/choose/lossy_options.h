// What --max-loss has measured on a source's own frames (control/api/loss_budget.h), and how that enters profiles. Values.
#pragma once

#include <string>
#include <vector>

#include "planning/profile/profile.h"

namespace tideline {

// A model file and a codec, judged together against the original model.
struct LossyOption {
  std::string variant;    // empty: the original
  std::string codec;      // empty: none
  std::uint32_t cut = 0;  // where the codec applies
  double bytes = 0;       // means for one frame
  double encode_ms = 0;
  double decode_ms = 0;
  double agreement = 1;
  bool is_within_budget = true;
};

struct LossyOptions {
  std::vector<LossyOption> options;
  std::string host;     // whose times these are
  double whole_ms = 0;  // of the original model there
  std::vector<std::string> notes;
};

// Replaces the lossy codecs of a profile and its variants, which know one sample only, by the options within the budget.
void use_lossy_options(const LossyOptions& lossy, Profile& profile);

}  // namespace tideline
