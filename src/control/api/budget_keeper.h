// BudgetKeeper: keeps running tasks within their accuracy budgets, alone and in fleets (docs/guides/max-loss.md). It fits
// their lossy options in the background, withdraws those that fail their checks, and fits again, also when the checks find that
// video could be coarser. It only changes what is stored (lossy_store.h); its owner then re-plans from the store. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "control/api/lossy_trials.h"
#include "core/base/backoff.h"
#include "core/base/logging.h"

namespace tideline {

struct KeptBudget {
  LossBudget budget;
  std::string name;  // for messages
  std::shared_ptr<LossCheck> check;
  std::string source = {};  // for read_scene(), if no request brings frames; empty: none
  double rate_hz = SceneFrames::kRateMax;
  bool is_alone = false;  // no other fit waits for this one, so it can wait for rare frames
};

class BudgetKeeper {
 public:
  // Both are called on the keeper's threads. A revision that fails is retried.
  using Revise = std::function<Status(const CancelToken& cancel)>;
  using Report = std::function<void(LogLevel level, const std::string& line)>;

  BudgetKeeper(Revise revise, Report report) : revise_(std::move(revise)), report_(std::move(report)) {}
  ~BudgetKeeper() { stop(); }
  BudgetKeeper(const BudgetKeeper&) = delete;
  BudgetKeeper& operator=(const BudgetKeeper&) = delete;

  // Replaces the budgets. One with a known folder keeps its check and its progress.
  void keep(const std::vector<KeptBudget>& budgets);
  // Returns at once. False if the system gives no thread; it can then be called again.
  bool start();
  void stop();
  // For an owner that has loaded options by itself, which a revision may have overtaken.
  void revise_unless_current(const LossyOptions& loaded);

  // By LossBudget::folder. Null: there is no such budget.
  std::shared_ptr<LossCheck> check_of(const std::string& folder) const;
  // What its fit is doing, or why that has failed; empty: it is fitted, and the plan shows the outcome.
  std::string progress_of(const std::string& folder) const;

 private:
  struct Entry {
    KeptBudget kept;
    std::string progress = {};
    SteadyTime next_fit{};
    bool has_new_fit = false;
    bool wants_coarser_fit = false;
    std::uint32_t coarser_fits = 0;  // since the last withdrawal; each needs twice the checks of the one before
    // Also after a success: a scene that keeps changing must not keep a core busy.
    Backoff backoff{std::chrono::seconds(5), std::chrono::minutes(30)};
    std::optional<LossyOptions> stored = {};  // nothing: not read yet
    // Cancels the fit that has offered options and is still running. It is empty if there is none.
    std::optional<CancelToken> offering = {};
  };
  struct RunningFit;
  std::vector<KeptBudget> budgets() const;
  // Does nothing if the budget is gone.
  void update(const KeptBudget& kept, const std::function<void(Entry&)>& change);
  void supervise();
  void withdraw_breaches(const KeptBudget& kept);
  void look_for_coarser_video(const KeptBudget& kept);
  Status revise();
  void fit_if_due(const KeptBudget& kept);
  Result<SceneFrames> sample(const KeptBudget& kept, bool is_first);
  Status start_fit(RunningFit& fit, bool is_first);
  Status finish_fit(RunningFit& fit);
  void report_notes(RunningFit& fit);
  Status store(RunningFit& fit, LossyOptions lossy);
  void end_fit(const RunningFit& fit, const Status& outcome);

  const Revise revise_;
  const Report report_;
  const CancelToken stop_;
  std::atomic<bool> is_revision_due_ = false;
  Mutex storing_;
  mutable Mutex mutex_;
  std::map<std::string, Entry> entries_ TIDELINE_GUARDED_BY(mutex_);
  bool is_supervising_ TIDELINE_GUARDED_BY(mutex_) = false;
  bool is_fitting_ TIDELINE_GUARDED_BY(mutex_) = false;
  // A withdrawal must not wait for a fit, nor one camera's video for another's variants. Each thread has its own priority.
  ThreadPool supervising_{1}, fitting_{1}, finishing_{1};
};

}  // namespace tideline
