// How one lossy option has recently agreed with the original model (runtime/deploy/loss_check.h). A value.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

namespace tideline {

struct MeasuredAgreement {
  std::string option;
  std::uint64_t frames = 0;  // that were checked and not empty
  double overall = 1;
  std::string worst_class = {};  // empty: no class has lost more than a few
  double of_worst_class = 1;
  std::optional<double> strict = {};    // `overall` without the score margin; nothing: there is none
  std::optional<double> followed = {};  // the share of its results that were followed; nothing: it follows none
  std::optional<double> passed = {};    // of a cascade's first stage: the share of the inputs that it passes on

  // With following, the option's following_name().
  std::string name() const;
  std::string text() const;
  // Of a cascade that has been withdrawn. REQUIRES: `passed`.
  std::string withdrawal_text() const;
  // text(), but without a figure while there are too few checks for one.
  std::string report() const;
};

// The key `agreement` of `run` and `fleet status`.
nlohmann::ordered_json agreement_json(const std::vector<MeasuredAgreement>& options);

}  // namespace tideline
