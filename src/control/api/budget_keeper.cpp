#include "control/api/budget_keeper.h"

#include <algorithm>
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
// A recording ends after so many periods without a frame. A fleet may run a task at a sixteenth of its rate.
constexpr double kSilentPeriodsMax = 50;
constexpr std::chrono::minutes kSilenceMax{2};
constexpr std::chrono::hours kLoneSilenceMax{1};
// A loss of so many times the budget shows another scene, of which the last fit says nothing.
constexpr double kOtherSceneFactor = 2;

std::string fitted_text(const LossyOptions& lossy) {
  std::vector<std::string> names;
  for (const LossyOption& option : lossy.options)
    if (option.is_within_budget)
      names.push_back(fmt::format("{} ({:.1f} %{})", option_name(option), 100 * option.agreement,
                                  option.strict ? fmt::format(", strictly {:.1f} %", 100 * *option.strict) : ""));
  return names.empty() ? "no lossy option is within the budget" : fmt::format("within the budget: {}", fmt::join(names, ", "));
}

}  // namespace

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
      for (const KeptBudget& kept : budgets()) withdraw_breaches(kept);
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
    if (withdraw_option(breach.option, lossy)) {
      // A fleet can lower the rate until the next fit. A lone task would fail without a plan, so it tries the safer options.
      const bool withdraws_all = !kept.is_alone && 1 - breach.overall > kOtherSceneFactor * kept.budget.max_loss;
      if (withdraws_all)
        for (LossyOption& option : lossy.options) option.is_within_budget = false;
      report_(LogLevel::kWarning,
              fmt::format("{}: {}; its latest results are outside the budget: stepping back{} and fitting again", kept.name,
                          breach.text(), withdraws_all ? " to exact results" : ""));
      if (const Status written = write_lossy_options(lossy); !written) report_(LogLevel::kWarning, written.error().message);
    }
    update(kept, [&](Entry& entry) { entry.stored = lossy; });
  }
}

void BudgetKeeper::fit_if_due(const KeptBudget& kept) {
  std::optional<LossyOptions> stored;
  bool may_fit = false;
  update(kept, [&](const Entry& entry) {
    stored = entry.stored;
    may_fit = std::chrono::steady_clock::now() >= entry.next_fit;
  });
  if (!may_fit || stop_.cancelled()) return;
  if (!stored) {
    const MutexLock storing(storing_);
    stored = read_lossy_options(kept.budget.folder);
    update(kept, [&](Entry& entry) { entry.stored = stored; });
  }
  if (!needs_fit(*stored)) return;
  Result<LossyOptions> fitted = Error{ErrorCode::kOverloaded, "out of memory or threads"};
  guarded("fitting lossy options", [&] { fitted = fit(kept, stored->options.empty()); });
  if (stop_.cancelled()) return;
  const std::string outcome =
      fitted ? fitted_text(*fitted) : "the fit will be retried: " + printable(fitted.error().message, 400);
  update(kept, [&](Entry& entry) {
    // The previous fit has lasted.
    if (fitted && stored->fitted_ms != 0) entry.backoff.reset();
    entry.next_fit = deadline_in(entry.backoff.next());
    entry.progress = fitted ? "" : outcome;
  });
  report_(fitted ? LogLevel::kInfo : LogLevel::kWarning, fmt::format("{}: {}", kept.name, outcome));
}

Result<LossyOptions> BudgetKeeper::fit(const KeptBudget& kept, bool is_first) {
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
  }
  TIDELINE_CHECK_OK(control.check());
  // The task is not admitted without loss, so its camera is not open; or a gate stops most frames.
  if (frames.files.size() < SceneFrames::kCountMin && !kept.source.empty()) {
    TIDELINE_TRY(frames, read());
  }
  update(kept, [](Entry& entry) { entry.progress = "measuring lossy options"; });
  TIDELINE_TRY(LossyOptions lossy, try_lossy_options(kept.budget, std::move(frames), control));
  const MutexLock storing(storing_);
  TIDELINE_CHECK_OK(write_lossy_options(lossy));
  update(kept, [&](Entry& entry) {
    entry.stored = lossy;
    entry.has_new_fit = true;
  });
  is_revision_due_ = true;
  for (const std::string& note : lossy.notes) report_(LogLevel::kInfo, fmt::format("{}: {}", kept.name, printable(note, 400)));
  return lossy;
}

}  // namespace tideline
