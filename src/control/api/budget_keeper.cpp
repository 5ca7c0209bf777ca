#include "control/api/budget_keeper.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/api/lossy_store.h"
#include "core/base/guard.h"
#include "core/base/text.h"
#include "core/platform/background.h"
#include "models/load/inputs.h"
#include "runtime/camera/camera.h"

namespace tideline {
namespace {

constexpr std::chrono::milliseconds kKeeperPeriod{500};
// A fit gives way after so many periods without a frame. A fleet may run a task at a sixteenth of its rate.
constexpr double kSilentPeriodsMax = 50;
constexpr std::chrono::minutes kSilenceMax{2};
constexpr std::chrono::hours kLoneSilenceMax{1};
// A loss of so many times the budget shows another scene, of which the last fit says nothing.
constexpr double kOtherSceneFactor = 2;
// Video that loses at most this part of the budget, after so many checks, may have been fitted to a harder scene.
constexpr double kUnusedBudgetLoss = 1.0 / 3, kUnusedBudgetChecks = 60;

std::string fitted_text(const LossyOptions& lossy) {
  std::vector<std::string> names;
  for (const LossyOption& option : lossy.options)
    if (option.is_within_budget)
      names.push_back(fmt::format("{} ({:.1f} %{})", option_name(option), 100 * option.agreement,
                                  option.strict ? fmt::format(", strictly {:.1f} %", 100 * *option.strict) : ""));
  for (const FollowingOption& following : lossy.following)
    if (following.is_within_budget)
      names.push_back(fmt::format("{} ({:.1f} %, the model runs on {:.0f} % of the frames)", following_name(following.option),
                                  100 * following.agreement, 100 * following.run_share));
  return names.empty() ? "no lossy option is within the budget" : fmt::format("within the budget: {}", fmt::join(names, ", "));
}

bool has_following(const LossyOptions& lossy) { return std::ranges::any_of(lossy.following, &FollowingOption::is_within_budget); }

bool has_new_variant(const LossyOptions& previous, const LossyOptions& next) {
  return std::ranges::any_of(next.options, [&](const LossyOption& option) {
    return option.is_within_budget && !option.variant.empty() &&
           std::ranges::count(previous.options, option.sha256, &LossyOption::sha256) == 0;
  });
}

// Whether it is video with a quantiser, and the fit has refused a coarser one and passed none.
bool is_coarsest_allowed_video(const std::string& name, const LossyOptions& lossy) {
  const auto used = std::ranges::find(lossy.options, name, [](const LossyOption& option) { return option_name(option); });
  if (used == lossy.options.end() || quantiser_in(*used) == 0) return false;
  bool has_refused = false;
  for (const LossyOption& option : lossy.options) {
    if (option.variant != used->variant || quantiser_in(option) <= quantiser_in(*used)) continue;
    if (option.is_within_budget) return false;
    has_refused = true;
  }
  return has_refused;
}

// Those that a fit has not reached yet stay in use, under their running checks.
void keep_unmeasured(const LossyOptions& previous, LossyOptions& partial) {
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
    Entry& entry = entries.try_emplace(kept.budget.folder, known != entries_.end() ? known->second : Entry{kept}).first->second;
    kept.check = entry.kept.check;
    entry.kept = std::move(kept);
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
        for (const KeptBudget& kept : budgets()) fit_if_due(kept);
      });
  };
  const MutexLock lock(mutex_);
  if (entries_.empty()) return true;
  is_supervising_ = is_supervising_ || supervising_.post([this] { supervise(); });
  is_fitting_ = is_fitting_ || fitting_.post(fit_in_turn);
  return is_supervising_ && is_fitting_;
}

void BudgetKeeper::stop() {
  stop_.cancel();
  supervising_.finish();
  fitting_.finish();
  finishing_.finish();
}

void BudgetKeeper::revise_unless_current(const LossyOptions& loaded) {
  const MutexLock lock(mutex_);
  const auto found = entries_.find(loaded.folder);
  if (found == entries_.end() || !found->second.stored || found->second.stored->fitted_ms == loaded.fitted_ms) return;
  // Or the files have been removed.
  found->second.stored.reset();
  is_revision_due_ = true;
}

std::shared_ptr<LossCheck> BudgetKeeper::check_of(const std::string& folder) const {
  const MutexLock lock(mutex_);
  const auto found = entries_.find(folder);
  return found == entries_.end() ? nullptr : found->second.kept.check;
}

std::string BudgetKeeper::progress_of(const std::string& folder) const {
  const MutexLock lock(mutex_);
  const auto found = entries_.find(folder);
  return found == entries_.end() ? "" : found->second.progress;
}

std::vector<KeptBudget> BudgetKeeper::budgets() const {
  std::vector<KeptBudget> all;
  const MutexLock lock(mutex_);
  for (const auto& [folder, entry] : entries_) all.push_back(entry.kept);
  return all;
}

void BudgetKeeper::update(const KeptBudget& kept, const std::function<void(Entry&)>& change) {
  const MutexLock lock(mutex_);
  if (const auto found = entries_.find(kept.budget.folder); found != entries_.end()) change(found->second);
}

void BudgetKeeper::supervise() {
  Backoff backoff(kKeeperPeriod, std::chrono::minutes(1));
  while (!stop_.wait_for(backoff.next())) {
    Status revised;
    const bool has_returned = guarded("keeping an accuracy budget", [&] {
      for (const KeptBudget& kept : budgets()) {
        withdraw_breaches(kept);
        look_for_coarser_video(kept);
      }
      if (is_revision_due_.exchange(false)) revised = revise();
      if (!revised && !stop_.cancelled())
        report_(LogLevel::kWarning,
                "cannot plan with the changed lossy options; retrying: " + printable(revised.error().message, 800));
    });
    if (has_returned && revised)
      backoff.reset();
    else
      is_revision_due_ = true;
  }
}

Status BudgetKeeper::revise() {
  std::vector<KeptBudget> fitted;
  for (const KeptBudget& kept : budgets())
    update(kept, [&](Entry& entry) {
      if (std::exchange(entry.has_new_fit, false)) fitted.push_back(kept);
    });
  Status revised = revise_(stop_);
  for (const KeptBudget& kept : fitted) kept.check->forget();
  return revised;
}

void BudgetKeeper::withdraw_breaches(const KeptBudget& kept) {
  for (const MeasuredAgreement& breach : kept.check->take_breaches()) {
    const MutexLock storing(storing_);
    LossyOptions lossy = read_lossy_options(kept.budget.folder);
    // Whatever is stored, a plan still uses it.
    is_revision_due_ = true;
    if (withdraw_option(breach.name(), lossy)) {
      const bool withdraws_all = !breach.option.empty() && 1 - breach.overall > kOtherSceneFactor * kept.budget.max_loss;
      if (withdraws_all) withdraw_all_options(lossy);
      kept.check->set_options(lossy);
      report_(LogLevel::kWarning,
              fmt::format("{}: {}; its latest results are outside the budget: stepping back{} and fitting again", kept.name,
                          breach.text(), withdraws_all ? " to exact results" : ""));
      if (const Status written = write_lossy_options(lossy); !written) report_(LogLevel::kWarning, written.error().message);
    }
    update(kept, [&](Entry& entry) {
      entry.stored = lossy;
      entry.coarser_fits = 0;
      // Its frames are of the scene before, and it would offer the option again.
      if (!entry.offering || lossy.fitted_ms != 0) return;
      std::exchange(entry.offering, std::nullopt)->cancel();
      entry.next_fit = deadline_in(entry.backoff.next());
      entry.progress.clear();
    });
  }
}

void BudgetKeeper::look_for_coarser_video(const KeptBudget& kept) {
  const auto is_settled = [](const Entry& entry) {
    return !entry.wants_coarser_fit && !entry.offering && entry.stored && !needs_fit(*entry.stored);
  };
  const auto is_refused_video = [](const LossyOption& option) { return !option.is_within_budget && quantiser_in(option) > 0; };
  // Summing up the checks is too costly for every period of every budget.
  bool may_find = false;
  update(kept, [&](const Entry& entry) {
    may_find = is_settled(entry) && std::ranges::any_of(entry.stored->options, is_refused_video);
  });
  if (!may_find) return;
  for (const MeasuredAgreement& checked : kept.check->measured()) {
    if (1 - std::min(checked.overall, checked.of_worst_class) > kUnusedBudgetLoss * kept.budget.max_loss) continue;
    bool is_new = false;
    update(kept, [&](Entry& entry) {
      is_new = is_settled(entry) && static_cast<double>(checked.frames) >= kUnusedBudgetChecks * std::exp2(entry.coarser_fits) &&
               is_coarsest_allowed_video(checked.option, *entry.stored);
      if (!is_new) return;
      entry.wants_coarser_fit = true;
      ++entry.coarser_fits;
    });
    if (is_new) report_(LogLevel::kInfo, fmt::format("{}: {}; fitting again for a lower quality", kept.name, checked.text()));
  }
}

void BudgetKeeper::fit_if_due(const KeptBudget& kept) {
  std::optional<LossyOptions> stored;
  bool may_fit = false, wants_coarser = false;
  update(kept, [&](const Entry& entry) {
    stored = entry.stored;
    wants_coarser = entry.wants_coarser_fit;
    may_fit = !entry.offering && std::chrono::steady_clock::now() >= entry.next_fit;
  });
  if (!may_fit || stop_.cancelled()) return;
  if (!stored) {
    const MutexLock storing(storing_);
    stored = read_lossy_options(kept.budget.folder);
    update(kept, [&](Entry& entry) { entry.stored = stored; });
  }
  if (!needs_fit(*stored) && !wants_coarser) return;
  const auto fit = std::make_shared<RunningFit>(kept, stop_, stored->fitted_ms != 0 && stored->is_complete);
  const bool is_first =
      (stored->options.empty() && stored->following.empty()) || (!stored->is_complete && stored->fitted_ms != 0);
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
  update(fit.kept, [](Entry& entry) { entry.progress = "measuring lossy options"; });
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
  const MutexLock storing(storing_);
  if (fit.cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
  const LossyOptions previous = read_lossy_options(lossy.folder);
  if (!lossy.is_complete) keep_unmeasured(previous, lossy);
  // The time also tells revisions apart.
  if (lossy.fitted_ms == previous.fitted_ms) ++lossy.fitted_ms;
  TIDELINE_CHECK_OK(write_lossy_options(lossy));
  fit.kept.check->set_options(lossy);
  update(fit.kept, [&](Entry& entry) {
    // The checks start again with a fit's first option, and with each variant, whose file is new under its old name.
    entry.has_new_fit = entry.has_new_fit || !entry.offering || has_new_variant(previous, lossy);
    entry.offering = fit.cancel;
    entry.wants_coarser_fit = false;
    entry.progress = "measuring further options";
    entry.stored = lossy;
  });
  is_revision_due_ = true;
  return {};
}

void BudgetKeeper::end_fit(const RunningFit& fit, const Status& outcome) {
  if (fit.cancel.cancelled()) return;
  const std::string text =
      outcome ? fitted_text(fit.trials->found()) : "the fit will be retried: " + printable(outcome.error().message, 400);
  update(fit.kept, [&](Entry& entry) {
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
  update(kept, [](Entry& entry) { entry.progress = "sampling frames"; });
  SceneFrames frames;
  // Files need not be waited for. Later fits are of what the task sees by then.
  if (is_first && (is_folder(kept.source) || camera::is_video_file(kept.source))) {
    TIDELINE_TRY(frames, read());
  } else {
    const Millis period(1e3 / rate_hz), timeout = 2 * period + std::min<Millis>(kSilentPeriodsMax * period, kSilenceMax);
    frames = kept.check->record(kept.is_alone ? kLoneSilenceMax : std::chrono::duration_cast<Nanos>(timeout), stop_);
    TIDELINE_CHECK_OK(control.check());
    // One visit cannot confirm an option, and its refusal would last a day.
    if (!frames.is_full() && (frames.files.size() >= SceneFrames::kCountMin || kept.source.empty()))
      return Error{ErrorCode::kInvalidArgument, fmt::format("{} of {} frames with objects have been collected so far",
                                                            frames.files.size(), SceneFrames::kCountMax)};
  }
  TIDELINE_CHECK_OK(control.check());
  // The task is not admitted without loss, so its camera is not open; or a gate stops most frames.
  if (frames.files.size() < SceneFrames::kCountMin && !kept.source.empty()) {
    TIDELINE_TRY(frames, read());
  }
  return frames;
}

}  // namespace tideline
