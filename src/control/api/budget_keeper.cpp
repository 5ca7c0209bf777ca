#include "control/api/budget_keeper.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/api/lossy_store.h"
#include "control/api/unfitted_options.h"
#include "core/base/guard.h"
#include "core/base/text.h"
#include "core/platform/background.h"
#include "models/load/inputs.h"
#include "models/load/sample_picture.h"
#include "models/model/weight_file.h"
#include "planning/choose/cascade_choice.h"
#include "planning/choose/scene_variant.h"
#include "planning/plan/image_cuts.h"
#include "runtime/camera/camera.h"
#include "runtime/deploy/first_stage.h"

namespace tideline {
namespace {

constexpr std::chrono::milliseconds kKeeperPeriod{500};
// A fit gives way after so many periods without a frame. A fleet may run a task at a sixteenth of its rate.
constexpr double kSilentPeriodsMax = 50;
constexpr std::chrono::minutes kSilenceMax{2};
constexpr std::chrono::hours kLoneSilenceMax{1};
// A loss of so many times the budget shows another scene, of which the last fit says nothing.
constexpr double kOtherSceneFactor = 2;
// A shorter lack of capacity, as during the first measurements or a fade of the link, is not worth a fit.
constexpr std::chrono::seconds kShortTimeMin{30};
// Admission knows no first stage. So both stages together must leave half of a deadline to waiting.
constexpr double kCascadeDeadlineUse = 0.5;

std::string fitted_text(const LossyOptions& lossy) {
  std::vector<std::string> names;
  for (const LossyOption& option : lossy.options)
    if (option.is_within_budget)
      names.push_back(fmt::format("{} ({:.1f} %{})", option_name(option), 100 * option.agreement,
                                  option.strict ? fmt::format(", strictly {:.1f} %", 100 * *option.strict) : ""));
  if (const auto& stage = lossy.first_stage)
    names.push_back(fmt::format("{}{} ({:.1f} %, in {:.0f} % of the time{})", stage->has_threshold() ? "a cascade with " : "",
                                stage->variant, 100 * stage->agreement, 100 * (stage->time + stage->passed),
                                stage->has_threshold() ? fmt::format(", {:.0f} % passed on", 100 * stage->passed) : ""));
  for (const FollowingOption& following : lossy.following)
    if (following.is_within_budget)
      names.push_back(fmt::format("{} ({:.1f} %, the model runs on {:.0f} % of the frames)", following_name(following.option),
                                  100 * following.agreement, 100 * following.run_share));
  return names.empty() ? "no fitted option is within the budget" : fmt::format("within the budget: {}", fmt::join(names, ", "));
}

bool has_following(const LossyOptions& lossy) { return std::ranges::any_of(lossy.following, &FollowingOption::is_within_budget); }

// Those that a fit has not reached yet stay in use, under their running checks.
void keep_unmeasured(const LossyOptions& previous, LossyOptions& partial) {
  if (!partial.first_stage) partial.first_stage = previous.first_stage;
  for (const LossyOption& option : previous.options) {
    // A new variant replaces the old one, with its combinations.
    const auto replaces = [&](const LossyOption& measured) {
      return option_name(measured) == option_name(option) ||
             (measured.variant == option.variant && measured.sha256 != option.sha256);
    };
    if (option.is_within_budget && std::ranges::none_of(partial.options, replaces)) partial.options.push_back(option);
  }
}

}  // namespace

Result<BudgetOffer::Variants> load_fitted_variants(const LossBudget& budget, const LossyOptions& lossy,
                                                   const BudgetOffer::Variants& known, const Control& control) {
  BudgetOffer::Variants variants;
  ModelArguments arguments = budget.arguments;
  arguments.original = arguments.model;
  std::vector<LossyOption> options = lossy.options;
  if (const auto& stage = lossy.first_stage; stage && !stage->sha256.empty())
    options.push_back({.variant = stage->variant, .sha256 = stage->sha256});
  for (const LossyOption& option : options) {
    if (!option.is_within_budget || option.variant.empty() || is_image_codec(option.codec)) continue;
    arguments.model = variant_file(lossy.folder, option);
    if (variants.contains(arguments.model)) continue;
    if (const auto found = known.find(arguments.model); found != known.end()) {
      variants.insert(*found);
      continue;
    }
    TIDELINE_TRY(LoadedModel variant, load_camera_model(arguments, control));
    if (!has_config_of(variant, *budget.loaded))
      return Error{ErrorCode::kNotFound, "the model's configuration has changed since it was loaded"};
    variant.variant = budget.is_in_fleet ? scene_variant_name(option) : option.variant;
    variant.variants.clear();
    // A later fit removes the file.
    if (depends_on_its_files(variant.model)) (void)move_weights_to_file(variant.model, lossy.folder);
    variants[arguments.model] = std::make_shared<const LoadedModel>(std::move(variant));
  }
  return variants;
}

bool BudgetKeeper::Entry::wants_fit() const {
  if (!needs_fit(fit.lossy) || kept.budget.checks_on_server()) return false;
  if (!kept.budget.starts_unfitted()) return true;
  return kept.budget.builds_variants && short_since && std::chrono::steady_clock::now() - *short_since >= kShortTimeMin;
}

void BudgetKeeper::Entry::renew_offer() {
  BudgetOffer next{with_unfitted_options(kept.budget, fit.lossy), fit.variants};
  has_used_first_stage = has_used_first_stage || fit.lossy.first_stage;
  kept.check->set_options(next.lossy);
  for (const std::string& name : kept.check->withdrawn()) {
    if (next.lossy.first_stage && next.lossy.first_stage->variant == name) next.lossy.first_stage.reset();
    const auto failed = budget::Option::named(name);
    // If the finest video fails, all video does.
    const bool ends_video = kept.budget.steers_video() && failed.is_video() && failed.variant.empty() && !failed.follows;
    for (LossyOption& option : next.lossy.options)
      if (const auto own = budget::Option::named(option_name(option)); own == failed || (ends_video && own.is_video()))
        option.is_within_budget = false;
  }
  offer = std::make_shared<const BudgetOffer>(std::move(next));
}

struct BudgetKeeper::RunningFit {
  RunningFit(KeptBudget budget, const CancelToken& stop, bool is_due_by_age)
      : kept(std::move(budget)), follows_lasting_fit(is_due_by_age), stopping(stop.watch([this] { cancel.cancel(); })) {}

  const KeptBudget kept;
  const bool follows_lasting_fit;
  const CancelToken cancel;
  const CancelToken::Watch stopping;
  std::unique_ptr<LossyFit> trials;
  std::size_t reported_notes = 0;
};

void BudgetKeeper::keep(const std::vector<KeptBudget>& budgets) {
  // The previous ones are destroyed after the lock.
  std::map<std::string, Entry> entries;
  const MutexLock lock(mutex_);
  for (KeptBudget kept : budgets) {
    const auto known = entries_.find(kept.budget.folder);
    Entry& entry =
        entries.try_emplace(kept.budget.folder, known != entries_.end() ? known->second : Entry{kept, kept.first}).first->second;
    kept.check = entry.kept.check;
    kept.budget.lacks_memory = entry.kept.budget.lacks_memory;
    kept.first = {};
    entry.kept = std::move(kept);
    entry.renew_offer();
  }
  for (const auto& [folder, entry] : entries_)
    if (entry.offering && !entries.contains(folder)) entry.offering->cancel();
  entries_.swap(entries);
}

bool BudgetKeeper::start() {
  const auto fit_in_turn = [this] {
    lower_thread_priority();
    while (!stop_.wait_for(kKeeperPeriod))
      guarded("fitting lossy options", [&] {
        for (const KeptBudget& kept : budgets()) {
          follow_first_stage(kept);
          fit_if_due(kept);
        }
      });
  };
  const MutexLock lock(mutex_);
  if (entries_.empty()) return true;
  is_fitting_ = is_fitting_ || fitting_.post(fit_in_turn);
  return is_fitting_;
}

void BudgetKeeper::stop() {
  stop_.cancel();
  fitting_.finish();
  finishing_.finish();
}

void BudgetKeeper::set_short_of_capacity(const std::set<std::string>& folders) {
  const MutexLock lock(mutex_);
  for (auto& [folder, entry] : entries_)
    entry.short_since =
        folders.contains(folder) ? std::optional(entry.short_since.value_or(std::chrono::steady_clock::now())) : std::nullopt;
}

std::shared_ptr<LossCheck> BudgetKeeper::check_of(const std::string& folder) const {
  const MutexLock lock(mutex_);
  const auto found = entries_.find(folder);
  return found == entries_.end() ? nullptr : found->second.kept.check;
}

std::string BudgetKeeper::progress_of(const std::string& folder) const {
  const MutexLock lock(mutex_);
  const auto found = entries_.find(folder);
  if (found == entries_.end() || !found->second.wants_fit()) return "";
  return found->second.progress.empty() ? "waiting for a fit" : found->second.progress;
}

std::vector<KeptBudget> BudgetKeeper::budgets() const {
  std::vector<KeptBudget> all;
  const MutexLock lock(mutex_);
  for (const auto& [folder, entry] : entries_) all.push_back(entry.kept);
  return all;
}

void BudgetKeeper::with_entry(const KeptBudget& kept, const std::function<void(Entry&)>& change) {
  const MutexLock lock(mutex_);
  if (const auto found = entries_.find(kept.budget.folder); found != entries_.end()) change(found->second);
}

BudgetKeeper::Offers BudgetKeeper::update() {
  Offers offers;
  for (const KeptBudget& kept : budgets()) {
    for (const MeasuredAgreement& breach : kept.check->take_breaches()) take_breach(kept, breach);
    const bool has_returned = kept.check->end_pauses();
    if (has_returned) report_(LogLevel::kInfo, kept.name + ": trying a withdrawn option again");
    with_entry(kept, [&](Entry& entry) {
      if (has_returned) entry.renew_offer();
      offers[kept.budget.folder] = entry.offer;
    });
  }
  return offers;
}

void BudgetKeeper::take_breach(const KeptBudget& kept, const MeasuredAgreement& breach) {
  const bool is_other_scene = !breach.option.empty() && 1 - breach.overall > kOtherSceneFactor * kept.budget.max_loss;
  const MutexLock storing(storing_);
  std::optional<LossyOptions> outdated;
  with_entry(kept, [&](Entry& entry) {
    if (withdraw_option(breach.name(), entry.fit.lossy)) {
      if (is_other_scene) withdraw_all_options(entry.fit.lossy);
      outdated = entry.fit.lossy;
    }
    entry.renew_offer();
    // Its frames are of the scene before, and it would offer the option again.
    if (!outdated || !entry.offering) return;
    std::exchange(entry.offering, std::nullopt)->cancel();
    entry.next_fit = deadline_in(entry.backoff.next());
    entry.progress.clear();
  });
  std::string remedy = "it is withdrawn for now";
  if (!kept.budget.starts_unfitted())
    remedy = fmt::format("stepping back{} and fitting again", is_other_scene ? " to exact results" : "");
  else if (!kept.check->needs_weak_boxes() && kept.budget.returns_results)
    remedy +=
        fmt::format("; if scores only flicker, add `score_margin: {}` to the `boxes` step of model.yaml", kUsualScoreMargin);
  report_(LogLevel::kWarning,
          breach.passed ? fmt::format("{}: {}: {}", kept.name, breach.withdrawal_text(), remedy)
                        : fmt::format("{}: {}; its latest results are outside the budget: {}", kept.name, breach.text(), remedy));
  if (const Status written = outdated ? write_lossy_options(*outdated) : Status(); !written)
    report_(LogLevel::kWarning, written.error().message);
}

void BudgetKeeper::follow_first_stage(const KeptBudget& kept) {
  if (!kept.deadline) return;
  LossyOptions wanted{.folder = kept.budget.folder};
  BudgetOffer::Variants known;
  bool has_changed = false;
  with_entry(kept, [&](Entry& entry) {
    const LossyOptions& offered = entry.offer->lossy;
    if (const auto& stage = offered.first_stage;
        stage && kept.budget.tries_first_stage &&
        Millis((1 + stage->time) * offered.whole_ms) <= kCascadeDeadlineUse * *kept.deadline)
      wanted.first_stage = stage;
    known = entry.offer->variants;
    has_changed = std::exchange(entry.given_stage, wanted.first_stage) != wanted.first_stage;
  });
  if (!has_changed) return;
  const auto open = [&]() -> Result<std::shared_ptr<const FirstStage>> {
    if (!wanted.first_stage) return std::shared_ptr<const FirstStage>();
    TIDELINE_TRY(const BudgetOffer::Variants files, load_fitted_variants(kept.budget, wanted, known, {.cancel = stop_}));
    return FirstStage::open(*wanted.first_stage, files.empty() ? *kept.budget.loaded : *files.begin()->second, {},
                            passed_max_alone(wanted.first_stage->time), stop_);
  };
  const auto stage = open();
  kept.check->use_first_stage(stage ? *stage : nullptr);
  if (!stage && !stop_.cancelled())
    report_(LogLevel::kWarning, fmt::format("{}: no cascade: {}", kept.name, printable(stage.error().message, 400)));
}

void BudgetKeeper::fit_if_due(const KeptBudget& kept) {
  std::optional<LossyOptions> stored;
  bool has_sampled = false;
  with_entry(kept, [&](const Entry& entry) {
    has_sampled = entry.has_used_first_stage;
    if (!entry.offering && std::chrono::steady_clock::now() >= entry.next_fit && entry.wants_fit()) stored = entry.fit.lossy;
  });
  if (!stored || stop_.cancelled()) return;
  const auto fit = std::make_shared<RunningFit>(kept, stop_, stored->fitted_ms != 0 && stored->is_complete);
  const bool is_first =
      (stored->options.empty() && stored->following.empty() && !has_sampled) || (!stored->is_complete && stored->fitted_ms != 0);
  const auto attempt = [](const std::function<Status()>& stage) {
    Status outcome = Error{ErrorCode::kOverloaded, "out of memory or threads"};
    guarded("fitting lossy options", [&] { outcome = stage(); });
    return outcome;
  };
  if (const Status started = attempt([&] { return start_fit(*fit, is_first); }); !started) return end_fit(*fit, started);
  const auto finish = [this, fit, attempt] { end_fit(*fit, attempt([&] { return finish_fit(*fit); })); };
  const auto finish_in_spare_time = [finish] {
    use_spare_time_only();
    finish();
  };
  // A task without any option may overload its gateway, which then has no spare time.
  const LossyOptions& found = fit->trials->found();
  const bool has_option = std::ranges::any_of(found.options, &LossyOption::is_within_budget) || has_following(found);
  if (!has_option || !finishing_.post(finish_in_spare_time)) finish();
}

Status BudgetKeeper::start_fit(RunningFit& fit, bool is_first) {
  TIDELINE_TRY(SceneFrames frames, sample(fit.kept, is_first));
  with_entry(fit.kept, [](Entry& entry) { entry.progress = "measuring lossy options"; });
  const auto offer = [this, &fit](const LossyOptions& so_far) { return store(fit, so_far); };
  TIDELINE_TRY(fit.trials, LossyFit::open(fit.kept.budget, std::move(frames), {.cancel = fit.cancel}, offer));
  TIDELINE_CHECK_OK(fit.trials->try_quick_options());
  report_notes(fit);
  return {};
}

Status BudgetKeeper::finish_fit(RunningFit& fit) {
  TIDELINE_CHECK_OK(fit.trials->try_slow_options());
  report_notes(fit);
  return store(fit, fit.trials->found());
}

void BudgetKeeper::report_notes(RunningFit& fit) {
  const std::vector<std::string>& notes = fit.trials->found().notes;
  for (; fit.reported_notes < notes.size(); ++fit.reported_notes)
    report_(LogLevel::kInfo, fmt::format("{}: {}", fit.kept.name, printable(notes[fit.reported_notes], 400)));
}

Status BudgetKeeper::store(RunningFit& fit, LossyOptions lossy) {
  BudgetOffer previous;
  const auto read_previous = [&](const Entry& entry) { previous = entry.fit; };
  with_entry(fit.kept, read_previous);
  // A withdrawal must not wait for this.
  TIDELINE_TRY(auto variants, load_fitted_variants(fit.kept.budget, lossy, previous.variants, {.cancel = fit.cancel}));
  const MutexLock storing(storing_);
  if (fit.cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
  with_entry(fit.kept, read_previous);
  if (!lossy.is_complete) keep_unmeasured(previous.lossy, lossy);
  for (const LossyOption& option : lossy.options) variants.insert(previous.variants.extract(variant_file(lossy.folder, option)));
  if (lossy.first_stage) variants.insert(previous.variants.extract(variant_file(lossy.folder, *lossy.first_stage)));
  // The time also tells fits apart.
  if (lossy.fitted_ms == previous.lossy.fitted_ms) ++lossy.fitted_ms;
  TIDELINE_CHECK_OK(write_lossy_options(lossy));
  with_entry(fit.kept, [&](Entry& entry) {
    entry.offering = fit.cancel;
    entry.progress = "measuring further options";
    entry.fit = {lossy, variants};
    entry.renew_offer();
  });
  return {};
}

void BudgetKeeper::end_fit(const RunningFit& fit, const Status& outcome) {
  if (fit.cancel.cancelled()) return;
  const std::string text =
      outcome ? fitted_text(fit.trials->found()) : "the fit will be retried: " + printable(outcome.error().message, 400);
  with_entry(fit.kept, [&](Entry& entry) {
    if (outcome && fit.follows_lasting_fit) entry.backoff.reset();
    entry.next_fit = deadline_in(entry.backoff.next());
    entry.progress = outcome ? "" : text;
    entry.offering.reset();
  });
  report_(outcome ? LogLevel::kInfo : LogLevel::kWarning, fmt::format("{}: {}", fit.kept.name, text));
}

Result<SceneFrames> BudgetKeeper::sample(const KeptBudget& kept, bool is_first) {
  const Control control{.cancel = stop_};
  const double rate_hz = std::min(kept.rate_hz, SceneFrames::kRateMax);
  const auto read = [&] { return read_scene(kept.source, rate_hz, *kept.budget.loaded, control); };
  with_entry(kept, [](Entry& entry) { entry.progress = "sampling frames"; });
  SceneFrames frames;
  // Files need not be waited for. Later fits are of what the task sees by then.
  if (is_first && (is_folder(kept.source) || camera::is_video_file(kept.source))) {
    TIDELINE_TRY(frames, read());
  } else {
    const Millis period(1e3 / rate_hz), timeout = 2 * period + std::min<Millis>(kSilentPeriodsMax * period, kSilenceMax);
    // Only a camera's frames resemble their predecessors.
    const Millis gap = kept.budget.tries_video || kept.budget.threshold() ? SceneFrames::kGapMin : Millis(0);
    frames =
        kept.check->recorder().record(kept.is_alone ? kLoneSilenceMax : std::chrono::duration_cast<Nanos>(timeout), gap, stop_);
  }
  TIDELINE_CHECK_OK(control.check());
  // The task is not admitted without loss, so its camera is not open; or a gate stops most frames.
  if (frames.count() < SceneFrames::kCountMin && !kept.source.empty()) {
    TIDELINE_TRY(frames, read());
  }
  return frames;
}

}  // namespace tideline
