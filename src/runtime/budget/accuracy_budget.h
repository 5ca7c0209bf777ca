// AccuracyBudget: keeps one task's results within its `max_loss` (docs/internals/max-loss.md). It decides which results are
// compared with the original model's, steers the quality of video and the amount of following by those checks, and withdraws an
// option that fails them. A state machine without clock, thread or file, which LossCheck runs for `run`, fleets and nodes. Not
// thread-safe.
//
//   request.quantiser = budget.quantiser();
//   if (const auto check = budget.take_result(option, outputs)) budget.take_check(now, *check, run_original(), outputs);
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <random>
#include <span>
#include <vector>

#include "core/base/units.h"
#include "models/output/boxes.h"
#include "models/output/drift_checks.h"
#include "runtime/budget/doubt_threshold.h"
#include "runtime/budget/option.h"
#include "runtime/budget/settings.h"
#include "runtime/budget/wavering_objects.h"

namespace tideline::budget {

struct Terms {
  double max_loss = 0;
  ResultParts parts = {};
  std::optional<BoxThreshold> threshold = {};  // nothing: the model is no detector
  bool steers_video = false;                   // false: video keeps the quality that a fit has measured
  // Expected of a check on the server, until one has shown it. 0: checks send nothing.
  Bytes check_bytes = 0;
};

struct Check {
  enum class Reason : std::uint8_t {
    kRandom,  // Only these are a fair sample, so only these are reported.
    kRepeat,  // Earlier checks have found a loss.
    kChosen,  // for what its result shows
  };
  Option option;
  Reason reason = Reason::kRandom;
  bool is_urgent = false;     // It should not wait for spare time.
  bool shows_motion = false;  // One of its boxes has moved since the previous result.
};

// What is known of an option, together with the results that have followed it.
struct Record {
  SceneAgreement agreement;
  std::uint64_t results = 0;
  std::uint64_t followed = 0;
};

class AccuracyBudget {
 public:
  AccuracyBudget(Terms terms, const Settings& settings);

  // For the next frame of video. 0: that of its plan.
  std::uint8_t quantiser() const;
  // For frames on a congested link. The same checks steer it, but it has no cautious start.
  std::uint8_t congested_quantiser() const;
  // As BoxFollower::Limit, for the results of that option.
  std::optional<std::uint32_t> following_limit(const Option& option) const;
  bool may_follow(const Option& option) const;
  bool allows(const Option& option) const { return !withdrawn_.contains(option); }
  std::vector<Option> withdrawn() const;
  const std::map<Option, Record>& records() const { return records_; }

  // The options whose results may be followed.
  void permit_following(std::vector<Option> options) { followable_ = std::move(options); }
  // For every result. No further check begins until the returned one is taken or abandoned.
  std::optional<Check> take_result(const Option& option, std::span<const Tensor> outputs);
  // From now on, the first stage of a cascade has that option. Null until then.
  void start_cascade(const Option& option, const Doubt& fitted, double passed_max);
  DoubtThreshold* cascade() { return cascade_ ? &cascade_->second : nullptr; }
  // Of the option's recent inputs; nothing: it is no first stage.
  std::optional<double> passed(const Option& option) const;
  // Instead of take_result(), for a confident result of that stage. Its checks only steer. REQUIRES: cascade().
  std::optional<Check> take_confident_result(const Option& option);
  // Returns the evidence, if it has withdrawn the check's option. REQUIRES: as SceneAgreement::add().
  std::optional<SceneAgreement> take_check(Millis now, const Check& check, std::span<const Tensor> reference,
                                           std::span<const Tensor> outputs);
  void abandon_check() { is_checking_ = false; }
  // What a result or a check has sent. With Terms::check_bytes, the results pay for the checks.
  void count_result_bytes(Bytes bytes);
  void count_check_bytes(Bytes bytes);

  // Also for an option that has failed its checks elsewhere. Returns whether it was allowed.
  bool withdraw(Millis now, const Option& option);
  // Options that need no fit return after a pause. Returns whether one has.
  bool end_pauses(Millis now);
  // The other options return with a new fit, and its variants are other files.
  void take_new_fit();

 private:
  bool is_steered(const Option& option) const;
  Record& record_of(const Option& option);
  // The coarsest quantiser that the scene allows, whatever the checks have found.
  double ceiling() const;
  // Returns whether a reported box has moved.
  bool note_motion(const std::vector<Box>& boxes);
  // Whether it is video that cannot become finer.
  bool is_at_finest(const Option& option) const;
  std::optional<Check::Reason> reason_to_check(const Option& option, const std::vector<Box>& boxes, bool shows_motion);
  // From 0 to 1. Nothing: neither result has a box.
  std::optional<double> loss_of(const Tensor& reference, const Tensor& result) const;
  bool can_check() const { return !is_checking_ && byte_credit_ >= static_cast<double>(terms_.check_bytes); }
  // As take_check(), for results without wavering objects.
  std::optional<SceneAgreement> judge(Millis now, const Check& check, std::span<const Tensor> reference,
                                      std::span<const Tensor> outputs);
  void steer(const Check& check, double loss, const Record& record);

  Terms terms_;
  Settings settings_;
  double quantiser_, congested_, following_;
  // The part of a fall beyond Dial::down, which later rises pay first.
  double quantiser_debt_ = 0, congested_debt_ = 0, following_debt_ = 0;
  std::vector<Option> followable_;
  std::map<Option, Record> records_;                   // by option, without following
  std::map<Option, std::optional<Millis>> withdrawn_;  // with the end of its pause; nothing: until the next fit
  int pauses_ = 0;
  DriftChecks drift_;
  std::optional<std::pair<Option, DoubtThreshold>> cascade_;
  WaveringObjects wavering_;
  double byte_credit_ = 0;
  // The recent mean of the moving boxes that are clear, less those near the threshold, which coarser video loses first.
  double clear_lead_ = 1;
  // A check of each kind is due from 1 on.
  double random_credit_ = 1, chosen_credit_;
  std::minstd_rand random_;
  std::vector<Box> last_boxes_;
  bool is_checking_ = false;
  bool has_disagreed_ = false;  // in the last check
};

}  // namespace tideline::budget
