// BudgetKeeper: tells the planner of running tasks which lossy options they may use, alone and in fleets: those that need no fit
// and those that it fits in the background, without the ones that their checks have withdrawn. It holds them in memory, and
// stores fits only for the next start (lossy_store.h). Thread-safe.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "control/api/lossy_trials.h"
#include "core/base/backoff.h"
#include "core/base/logging.h"

namespace tideline {

struct BudgetOffer {
  using Variants = std::map<std::string, std::shared_ptr<const LoadedModel>>;  // by variant_file()
  LossyOptions lossy;
  Variants variants = {};
};

// Those of the options within the budget. It loads only the ones that are not `known`.
Result<BudgetOffer::Variants> load_fitted_variants(const LossBudget& budget, const LossyOptions& lossy,
                                                   const BudgetOffer::Variants& known, const Control& control);

struct KeptBudget {
  LossBudget budget;
  std::string name;  // for messages
  std::shared_ptr<LossCheck> check;
  BudgetOffer first = {};   // the stored fit, with its variants unless the owner keeps those
  std::string source = {};  // for read_scene(), if no request brings frames; empty: none
  double rate_hz = SceneFrames::kRateMax;
  bool is_alone = false;  // no other fit waits for this one, so it can wait for rare frames
  // Of a fleet's task. The keeper then gives the check its first stage, since no plan does.
  std::optional<Millis> deadline = {};
};

class BudgetKeeper {
 public:
  using Offers = std::map<std::string, std::shared_ptr<const BudgetOffer>>;  // by LossBudget::folder
  // Called on any thread.
  using Report = std::function<void(LogLevel level, const std::string& line)>;

  explicit BudgetKeeper(Report report) : report_(std::move(report)) {}
  ~BudgetKeeper() { stop(); }
  BudgetKeeper(const BudgetKeeper&) = delete;
  BudgetKeeper& operator=(const BudgetKeeper&) = delete;

  // Replaces the budgets. One with a known folder keeps its check, its fit and its progress.
  void keep(const std::vector<KeptBudget>& budgets);
  // Starts the fits, and returns at once. False if the system gives no thread; it can then be called again.
  bool start();
  void stop();
  // Takes the outcome of the checks. An offer that has not changed keeps its pointer.
  Offers update();
  // The folders of the tasks that do not get their rate. Only then is a task fitted that starts without a fit.
  void set_short_of_capacity(const std::set<std::string>& folders);

  // By LossBudget::folder. Null: there is no such budget.
  std::shared_ptr<LossCheck> check_of(const std::string& folder) const;
  // What its fit is doing, or why that has failed; empty: it is fitted, or needs no fit.
  std::string progress_of(const std::string& folder) const;

 private:
  struct Entry {
    KeptBudget kept;
    BudgetOffer fit;
    std::shared_ptr<const BudgetOffer> offer = nullptr;
    std::string progress = {};
    SteadyTime next_fit{};
    std::optional<SteadyTime> short_since = {};
    // Also after a success: a scene that keeps changing must not keep a core busy.
    Backoff backoff{std::chrono::seconds(5), std::chrono::minutes(30)};
    // Cancels the fit that has offered options and is still running. It is empty if there is none.
    std::optional<CancelToken> offering = {};
    std::optional<FirstStageOption> given_stage = {};  // to the check, by follow_first_stage()
    bool has_used_first_stage = false;                 // Its withdrawal leaves no options, but the next fit is not the first.

    bool wants_fit() const;
    void renew_offer();
  };
  struct RunningFit;
  std::vector<KeptBudget> budgets() const;
  // Does nothing if the budget is gone.
  void with_entry(const KeptBudget& kept, const std::function<void(Entry&)>& change);
  void take_breach(const KeptBudget& kept, const MeasuredAgreement& breach);
  void follow_first_stage(const KeptBudget& kept);
  void fit_if_due(const KeptBudget& kept);
  Result<SceneFrames> sample(const KeptBudget& kept, bool is_first);
  Status start_fit(RunningFit& fit, bool is_first);
  Status finish_fit(RunningFit& fit);
  void report_notes(RunningFit& fit);
  Status store(RunningFit& fit, LossyOptions lossy);
  void end_fit(const RunningFit& fit, const Status& outcome);

  const Report report_;
  const CancelToken stop_;
  Mutex storing_;
  mutable Mutex mutex_;
  std::map<std::string, Entry> entries_ TIDELINE_GUARDED_BY(mutex_);
  bool is_fitting_ TIDELINE_GUARDED_BY(mutex_) = false;
  // One camera's video must not wait for another's variants. Each thread has its own priority.
  ThreadPool fitting_{1}, finishing_{1};
};

}  // namespace tideline
