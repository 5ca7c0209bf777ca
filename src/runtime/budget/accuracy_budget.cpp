#include "runtime/budget/accuracy_budget.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "core/base/box_overlap.h"
#include "models/output/box_rows.h"

namespace tideline::budget {
namespace {

constexpr std::size_t kReportedChecks = 60;
// Checks that are saved for doubtful results. Any result with motion gets those beyond.
constexpr double kSavedChecks = 2;
// Video starts with so many, to find its quality soon.
constexpr double kFirstChecks = 12;
// Of the bytes of the results. With their headers and connections, checks on the server then take under a fifth of all bytes.
constexpr double kCheckByteShare = 0.2;
// The lead of clear boxes: the results that it remembers, what each box beyond the first adds to the ceiling, and its limit.
constexpr double kLeadResults = 16, kStepsPerBox = 7;
constexpr int kLeadMax = 6;
constexpr int kPauseDoublingsMax = 4;
// A box that overlaps one of the previous result by more has not moved.
constexpr float kRestingOverlap = 0.9F;

std::vector<Box> boxes_in(std::span<const Tensor> outputs) { return box_rows(outputs.front()).value_or(std::vector<Box>()); }

std::vector<Tensor> with_boxes(std::span<const Tensor> outputs, const std::vector<Box>& boxes) {
  std::vector<Tensor> changed;
  changed.push_back(box_tensor(outputs.front().spec.name, boxes));
  for (const Tensor& other : outputs.subspan(1)) changed.push_back({other.spec, Buffer::copy_of(other.data.span())});
  return changed;
}

std::ptrdiff_t count_from(const std::vector<Box>& boxes, double score) {
  return std::ranges::count_if(boxes, [&](const Box& box) { return box.score >= score; });
}

int count_moved(const std::vector<Box>& boxes, const std::vector<Box>& before, double score) {
  return static_cast<int>(std::ranges::count_if(boxes, [&](const Box& box) {
    return box.score >= score &&
           std::ranges::none_of(before, [&](const Box& was) { return intersection_over_union(box, was) > kRestingOverlap; });
  }));
}

std::ptrdiff_t count_clear(const std::vector<float>& scores, const BoxThreshold& threshold) {
  return std::ranges::count_if(scores, [&](float score) { return score >= threshold.score + kUsualScoreMargin; });
}

bool differs_clearly(const Tensor& reference, const Tensor& result, const BoxThreshold& threshold) {
  return std::ranges::any_of(match_boxes_by_class(view(reference), view(result), threshold),
                             [&](const auto& entry) { return count_clear(entry.second.unmatched, threshold) > 0; });
}

double limited(const Settings::Dial& dial, double value) { return std::clamp(value, dial.least, dial.most); }

// Of the usual budget; above 0.
double relative_budget(const Terms& terms, const Settings& settings) {
  return std::max(terms.max_loss / settings.usual_loss, 1e-3);
}

// It starts one full step down for each halving of the usual budget.
double start_of(const Settings::Dial& dial, double budget) {
  return limited(dial, dial.start + dial.down * std::log2(std::min(budget, 1.0)));
}

}  // namespace

// NOLINTNEXTLINE(cert-msc32-c,cert-msc51-cpp,bugprone-random-generator-seed): the same results get the same checks
AccuracyBudget::AccuracyBudget(Terms terms, const Settings& settings)
    : terms_(std::move(terms)),
      settings_(settings),
      quantiser_(start_of(settings.quantiser, relative_budget(terms_, settings))),
      congested_(std::max(quantiser_, settings.ceiling)),
      following_(std::max(0.0, start_of(settings.following, relative_budget(terms_, settings)))),
      drift_(terms_.parts, terms_.threshold, terms_.max_loss),
      wavering_(terms_.threshold ? terms_.threshold->score : 0),
      byte_credit_(static_cast<double>(terms_.check_bytes)),
      chosen_credit_(terms_.steers_video ? kFirstChecks : 0) {}

std::uint8_t AccuracyBudget::quantiser() const {
  return terms_.steers_video ? static_cast<std::uint8_t>(std::lround(std::min(quantiser_, ceiling()))) : 0;
}

std::uint8_t AccuracyBudget::congested_quantiser() const {
  return terms_.steers_video ? static_cast<std::uint8_t>(std::lround(std::min(congested_, ceiling()))) : 0;
}

bool AccuracyBudget::may_follow(const Option& option) const {
  return std::ranges::count(followable_, option) > 0 && allows(option) && allows(option.with_following(true));
}

std::optional<std::uint32_t> AccuracyBudget::following_limit(const Option& option) const {
  if (following_ < 0 || !may_follow(option)) return std::nullopt;
  // Coarser video saves more bytes for the same loss, so it gets the budget first.
  if (is_steered(option) && quantiser() < settings_.quantiser.most - settings_.quantiser.down) return 0;
  return static_cast<std::uint32_t>(following_);
}

std::vector<Option> AccuracyBudget::withdrawn() const {
  std::vector<Option> options;
  options.reserve(withdrawn_.size());
  for (const auto& [option, until] : withdrawn_) options.push_back(option);
  return options;
}

bool AccuracyBudget::is_steered(const Option& option) const { return terms_.steers_video && option.has_quantiser(); }

double AccuracyBudget::ceiling() const {
  const Settings::Dial& dial = settings_.quantiser;
  const double of_budget = settings_.ceiling + dial.down * std::log2(relative_budget(terms_, settings_));
  return limited(dial, of_budget + kStepsPerBox * std::max(0.0, clear_lead_ - 1));
}

bool AccuracyBudget::note_motion(const std::vector<Box>& boxes) {
  const double score = terms_.threshold->score;
  const int all = count_moved(boxes, last_boxes_, 0), clear = count_moved(boxes, last_boxes_, score + kUsualScoreMargin);
  if (all > 0) clear_lead_ += (std::clamp(clear - (all - clear), -kLeadMax, kLeadMax) - clear_lead_) / kLeadResults;
  return count_moved(boxes, last_boxes_, score) > 0;
}

bool AccuracyBudget::is_at_finest(const Option& option) const {
  return is_steered(option) && !option.follows && quantiser_ <= settings_.quantiser.least + settings_.quantiser.down / 2;
}

std::optional<Check::Reason> AccuracyBudget::reason_to_check(const Option& option, const std::vector<Box>& boxes,
                                                             bool shows_motion) {
  // The jitter keeps the checks out of step with following, and with a periodic input.
  if (random_credit_ < 1) random_credit_ += settings_.random_share * 2 * static_cast<double>(random_()) / std::minstd_rand::max();
  if (chosen_credit_ < kSavedChecks + 1) chosen_credit_ += settings_.chosen_share;
  // Checks on the server are rare, so an empty result gets only those that cannot be saved.
  if (!can_check() || (boxes.empty() && byte_credit_ < kSavedChecks * static_cast<double>(terms_.check_bytes)))
    return std::nullopt;
  if (random_credit_ >= 1) {
    random_credit_ -= 1;
    return Check::Reason::kRandom;
  }
  const bool repeats = has_disagreed_ || drift_.suspects(option.name());
  const double score = terms_.threshold->score;
  const bool has_lost_box = count_from(boxes, score) < count_from(last_boxes_, score);
  const bool is_doubtful =
      settings_.doubt > 0 && (has_lost_box || count_from(boxes, score + settings_.doubt) < std::ssize(boxes));
  const bool may_rise = option.follows ? following_ < settings_.following.most : is_steered(option) && quantiser_ < ceiling();
  const bool is_spare = chosen_credit_ > kSavedChecks && shows_motion && may_rise;
  if (option.is_exact() || chosen_credit_ < 1 || !(repeats || is_doubtful || is_spare)) return std::nullopt;
  chosen_credit_ -= 1;
  return repeats ? Check::Reason::kRepeat : Check::Reason::kChosen;
}

Record& AccuracyBudget::record_of(const Option& option) {
  if (!records_.contains(option)) records_.emplace(option, Record{{terms_.parts, terms_.threshold, kReportedChecks}});
  return records_.at(option);
}

void AccuracyBudget::start_cascade(const Option& option, const Doubt& fitted, double passed_max) {
  cascade_.emplace(option, DoubtThreshold(fitted, terms_.max_loss, passed_max));
}

std::optional<double> AccuracyBudget::passed(const Option& option) const {
  return cascade_ && cascade_->first == option ? std::optional(cascade_->second.passed()) : std::nullopt;
}

std::optional<Check> AccuracyBudget::take_confident_result(const Option& option) {
  DoubtThreshold* const doubt = cascade();
  if (doubt == nullptr || !allows(option)) return std::nullopt;
  ++record_of(option).results;
  if (is_checking_) return std::nullopt;
  const bool is_random = doubt->takes_random_check();
  if (!is_random && !doubt->takes_extra_check()) return std::nullopt;
  is_checking_ = true;
  // Until a check has returned, nothing can correct the threshold.
  return Check{.option = option, .reason = is_random ? Check::Reason::kRandom : Check::Reason::kChosen, .is_urgent = true};
}

std::optional<Check> AccuracyBudget::take_result(const Option& option, std::span<const Tensor> outputs) {
  const Option base = option.with_following(false);
  // It was in flight when its option was withdrawn.
  if (!allows(base)) return std::nullopt;
  const bool has_dial = terms_.threshold && !outputs.empty() && (is_steered(base) || may_follow(base));
  // Video that cannot become finer is checked as a fitted option is.
  const bool is_due = drift_.count_result(base.name(), (!has_dial || is_at_finest(option)) && can_check());
  if (option.is_exact() && !has_dial) return std::nullopt;
  Record& record = record_of(base);
  ++record.results;
  record.followed += option.follows ? 1 : 0;
  std::optional<Check::Reason> reason = is_due ? std::optional(Check::Reason::kRandom) : std::nullopt;
  bool shows_motion = false;
  if (has_dial) {
    std::vector<Box> boxes = boxes_in(outputs);
    wavering_.remove_from(boxes);
    shows_motion = record.results > 1 && note_motion(boxes);
    if (!reason) reason = reason_to_check(option, boxes, shows_motion);
    last_boxes_ = std::move(boxes);
  }
  if (!reason) return std::nullopt;
  Check check{option, *reason, has_disagreed_ || drift_.suspects(base.name()), shows_motion};
  if (option.is_exact()) {
    // It belongs to the sample of the results that follow it, and is its own reference.
    (void)take_check({}, check, outputs, outputs);
    return std::nullopt;
  }
  is_checking_ = true;
  byte_credit_ -= static_cast<double>(terms_.check_bytes);
  return check;
}

void AccuracyBudget::count_result_bytes(Bytes bytes) {
  byte_credit_ = std::min(byte_credit_ + kCheckByteShare * static_cast<double>(bytes),
                          kSavedChecks * static_cast<double>(terms_.check_bytes));
}

void AccuracyBudget::count_check_bytes(Bytes bytes) {
  if (terms_.check_bytes == 0 || bytes == 0) return;
  byte_credit_ -= static_cast<double>(bytes - std::min(bytes, terms_.check_bytes));
  terms_.check_bytes = bytes;
}

std::optional<double> AccuracyBudget::loss_of(const Tensor& reference, const Tensor& result) const {
  double boxes = 0, lost = 0, worst = 0;
  for (const auto& [label, matches] : match_boxes_by_class(view(reference), view(result), *terms_.threshold)) {
    if (matches.boxes() == 0) continue;
    boxes += static_cast<double>(matches.boxes());
    lost += static_cast<double>(matches.unmatched.size());
    // Parked cars must not hide a missed person.
    const auto clear = count_clear(matches.unmatched, *terms_.threshold);
    worst = std::max(worst, static_cast<double>(clear) / static_cast<double>(matches.boxes()));
  }
  return boxes > 0 ? std::optional(std::max(worst, lost / boxes)) : std::nullopt;
}

void AccuracyBudget::steer(const Check& check, double loss, const Record& record) {
  const Option& option = check.option;
  // A dial rests where the checks lose the budget. It also waits while the reported agreement is too low.
  const bool is_within_budget = record.agreement.frames() == 0 || record.agreement.overall() >= 1 - terms_.max_loss;
  const bool may_rise = is_within_budget || record.agreement.frames() < kTellingChecks;
  const auto turn = [&](const Settings::Dial& dial, double& value, double& debt, double share) {
    const double step = dial.up * (terms_.max_loss - share * loss) / settings_.usual_loss;
    if (step < 0) {
      value = limited(dial, value - std::min(-step, dial.down));
      debt = std::max(debt, -step - dial.down);
    } else if (!check.shows_motion && value >= 0) {
      // A parked car says nothing about the next visitor. It only shows that still frames can be followed.
      return;
    } else if (debt > 0) {
      debt -= step;
    } else if (may_rise) {
      value = limited(dial, value + std::min(step, dial.down));
    }
  };
  // Only this share of the results has the loss of a followed one. At a limit of 1 it is a half.
  const double followed = std::max(0.5, static_cast<double>(record.followed) / static_cast<double>(record.results));
  // A followed result has the loss of its video too, so following gets what the video leaves. While it is off, any agreement
  // brings its next trial closer.
  if (option.follows || (following_ < 1 && loss == 0)) turn(settings_.following, following_, following_debt_, followed);
  if (!is_steered(option) || (option.follows && loss > 0)) return;
  Settings::Dial dial = settings_.quantiser;
  // A busy scene takes the most bytes and gives the most evidence, so each box counts as a check.
  if (is_within_budget && loss == 0) dial.up *= std::max(1.0, clear_lead_);
  for (const auto& [value, debt] : {std::pair{&quantiser_, &quantiser_debt_}, {&congested_, &congested_debt_}}) {
    // A fall counts from the quality in use.
    if (loss > terms_.max_loss) *value = std::min(*value, ceiling());
    dial.most = std::max(*value, ceiling());
    turn(dial, *value, *debt, 1);
  }
}

std::optional<SceneAgreement> AccuracyBudget::take_check(Millis now, const Check& check, std::span<const Tensor> reference,
                                                         std::span<const Tensor> outputs) {
  is_checking_ = false;
  if (!terms_.threshold) return judge(now, check, reference, outputs);
  std::vector<Box> wanted = boxes_in(reference), found = boxes_in(outputs);
  wavering_.remove_from(wanted, found);
  return judge(now, check, with_boxes(reference, wanted), with_boxes(outputs, found));
}

std::optional<SceneAgreement> AccuracyBudget::judge(Millis now, const Check& check, std::span<const Tensor> reference,
                                                    std::span<const Tensor> outputs) {
  const Option& option = check.option;
  const auto record = records_.find(option.with_following(false));
  if (record == records_.end()) return std::nullopt;
  if (check.reason == Check::Reason::kRandom) record->second.agreement.add(reference, outputs);
  // Following ends by its dial, and video fails only once it cannot become finer.
  if (check.reason != Check::Reason::kChosen && (is_steered(option) ? is_at_finest(option) : !option.follows))
    drift_.compare(option.name(), reference, outputs);
  std::optional<double> loss = terms_.threshold ? loss_of(reference.front(), outputs.front()) : std::nullopt;
  // Without a margin, a result that was chosen for a doubtful score would count its flicker far too often.
  if (loss && terms_.threshold->margin == 0 && check.reason != Check::Reason::kRandom &&
      !differs_clearly(reference.front(), outputs.front(), *terms_.threshold))
    loss = 0;
  if (!option.is_exact()) has_disagreed_ = loss > terms_.max_loss;
  if (loss) steer(check, *loss, record->second);
  DriftChecks::Agreements breaches = drift_.take_breaches();
  if (breaches.empty()) return std::nullopt;
  withdraw(now, option);
  return std::move(breaches.begin()->second);
}

bool AccuracyBudget::withdraw(Millis now, const Option& option) {
  if (option.is_exact() || !allows(option)) return false;
  std::optional<Millis>& until = withdrawn_[option];
  if (option.follows || (terms_.steers_video && option.is_video() && option.variant.empty())) {
    until = now + Millis(1e3 * std::ldexp(settings_.pause_s, pauses_));
    pauses_ = std::min(pauses_ + 1, kPauseDoublingsMax);
  }
  records_.erase(option);
  return true;
}

bool AccuracyBudget::end_pauses(Millis now) {
  return std::erase_if(withdrawn_, [&](const auto& entry) { return entry.second && *entry.second <= now; }) > 0;
}

void AccuracyBudget::take_new_fit() {
  std::erase_if(withdrawn_, [](const auto& entry) { return !entry.second; });
  if (std::erase_if(records_, [](const auto& entry) { return !entry.first.variant.empty(); }) > 0) drift_.forget();
}

}  // namespace tideline::budget
