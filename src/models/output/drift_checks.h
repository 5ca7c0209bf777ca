// DriftChecks: decides which results of a task to compare with the original model's, and when a lossy option has left its budget.
// A value, without a clock: time is counted in results.
//
// Each part and class of an option has a cumulative sum (CUSUM) of its loss beyond the budget, which restarts when it falls to
// zero. So a good past hides nothing. The evidence is that sum over the root of its summed squares, which needs no model of the
// scene's noise. The share of checked results rises with the evidence.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>

#include "models/output/scene_agreement.h"

namespace tideline {

class DriftChecks {
 public:
  using Agreements = std::map<std::string, SceneAgreement>;  // by option, over its latest checks

  DriftChecks(const ResultParts& parts, std::optional<BoxThreshold> threshold, double max_loss);

  // For every result; the option of an exact one is empty. Returns whether to compare it. Unless `can_check`, a check stays due.
  bool count_result(const std::string& option, bool can_check);
  // Whether its checks so far suggest a loss, so that the next ones are urgent.
  bool suspects(const std::string& option) const;
  // Ignored if the option has been forgotten meanwhile. REQUIRES: as SceneAgreement::add().
  void compare(const std::string& option, std::span<const Tensor> reference, std::span<const Tensor> result);

  // Of the options that have had a frame with something in it.
  Agreements measured() const;
  // Returns and forgets the options that have left the budget.
  Agreements take_breaches();
  void forget() { options_.clear(); }

 private:
  struct Excess {
    double sum = 0, squares = 0;  // of the closed batches
    double batch = 0;
    std::uint64_t batch_end = 0;  // in results
    double evidence = 0;          // in standard errors
    std::uint64_t last_check = 0;

    void add(double lost, double allowed, std::uint64_t now);
  };
  struct Option {
    SceneAgreement scene;
    std::map<SceneAgreement::Subject, Excess> excesses = {};
    std::uint64_t checks = 0;
    double share = 0;   // of the task's results that it asks to have checked
    double credit = 1;  // a check is due from 1 on
    bool is_outside = false;
  };

  ResultParts parts_;
  double max_loss_;
  Option unseen_;
  std::uint64_t results_ = 0;
  std::map<std::string, Option> options_;
};

}  // namespace tideline
