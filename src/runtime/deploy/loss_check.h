// LossCheck: runs the AccuracyBudget of a task on its requests. It sets their quality, follows boxes, and repeats a few of them
// with the original model, off their path. A camera that a node reads has two: the node's watches the requests
// (stream_budget.h), and the coordinator's stands for it. Thread-safe; a shared pointer must own it.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/base/mutex.h"
#include "core/platform/thread_pool.h"
#include "models/load/load.h"
#include "planning/choose/lossy_options.h"
#include "runtime/budget/accuracy_budget.h"
#include "runtime/deploy/scene_recorder.h"
#include "runtime/events/hosted_budget.h"
#include "runtime/events/measured_agreement.h"
#include "runtime/events/result_details.h"
#include "runtime/executors/executor.h"

namespace tideline {

class SourceGates;
struct ClassLogits;
struct FirstStage;

MeasuredAgreement measured_agreement(std::string option, const SceneAgreement& scene, const std::vector<std::string>& labels);

class LossCheck : public std::enable_shared_from_this<LossCheck> {
 public:
  // The original on one thread of this process. The checks of one model can share it.
  static Result<std::shared_ptr<Executor>> open_exact(const LoadedModel& loaded, const CancelToken& cancel);
  // `exact` runs the original model. It is null for one that watches no requests, or checks on the server. `check_bytes`: as in
  // budget::Terms.
  LossCheck(CheckRules rules, std::shared_ptr<Executor> exact, const budget::Settings& settings = budget::default_settings(),
            Bytes check_bytes = 0);
  ~LossCheck() { stop_.cancel(); }
  LossCheck(const LossCheck&) = delete;
  LossCheck& operator=(const LossCheck&) = delete;

  const CheckRules& rules() const { return rules_; }
  // Whether the routes must return weak boxes.
  bool needs_weak_boxes() const { return rules_.threshold && rules_.threshold->margin > 0; }
  // If so, each route names its ServerReference when it returns a result.
  bool checks_on_server() const { return checks_on_server_; }
  void use_reference(std::shared_ptr<Executor> exact);
  // It holds the state of following for one camera. Null: the model's results cannot be followed.
  std::shared_ptr<SourceGates> make_follower();
  // For all routes of one source. Their results name their option as the variant, unless they are exact. Those of the returned
  // executor have no weak boxes. Its requests keep the check. `follower` may be null. `takes_quantiser`: false if a route
  // would refuse one.
  std::shared_ptr<Executor> watch(std::shared_ptr<Executor> routes, std::shared_ptr<SourceGates> follower,
                                  bool takes_quantiser = true);
  // For a source that waits for its results: from now on, each checked result waits for its check. Otherwise a recording that
  // is read at full speed would leave no spare time, and end before the checks could notice anything.
  void check_before_returning();
  // From now on, results are followed as these options allow. A new fit ends the withdrawal of fitted options.
  void set_options(const LossyOptions& lossy);
  // Withdrawn options that need no fit return after a pause. Returns whether one has.
  bool end_pauses();

  // Replaces the first stage; null: none. Its threshold begins where its fit has put it, unless it has the present option.
  void use_first_stage(std::shared_ptr<const FirstStage> stage);
  // Null also while it is withdrawn.
  std::shared_ptr<const FirstStage> first_stage() const;
  // These two for each of its results with logits. A cascade that passes on too much is withdrawn.
  bool is_confident(const std::string& option, const ClassLogits& logits);
  void take_passed_result(const ClassLogits& quick, const ClassLogits& exact);

  // Of the options that have had a random check with something in it.
  std::vector<MeasuredAgreement> measured() const;
  bool may_follow(const std::string& option) const;
  // The names of the options that must not be used now.
  std::set<std::string> withdrawn() const;
  // The breaches since the last call.
  std::vector<MeasuredAgreement> take_breaches();
  // The last breach of each option, even if it has returned.
  std::vector<MeasuredAgreement> breaches() const;
  SceneRecorder& recorder() { return recorder_; }

  // For a camera that a node reads. The coordinator's check gives the orders, and the node's gives the report.
  CheckOrders orders() const;
  void take_orders(CheckOrders orders);
  CheckReport report() const;
  void take_report(CheckReport report);

 private:
  class Watched;
  struct Comparison {
    budget::Check check;
    std::shared_ptr<Executor> exact;
    SharedInputs inputs, outputs;
    std::any details;  // of the result
    double age = 0;    // in results
  };
  void offer_result(const SharedInputs& inputs, InferResponse& response);
  void compare(const Comparison& comparison) TIDELINE_EXCLUDES(mutex_);
  void take_logits(const ClassLogits& quick, const ClassLogits& exact, bool was_confident) TIDELINE_REQUIRES(mutex_);
  void permit_following() TIDELINE_REQUIRES(mutex_);
  void note_breach(const MeasuredAgreement& breach) TIDELINE_REQUIRES(mutex_);

  const bool checks_on_server_;
  const CheckRules rules_;
  const double check_delay_;
  const CancelToken stop_;
  SceneRecorder recorder_;
  mutable Mutex mutex_;
  std::shared_ptr<Executor> exact_ TIDELINE_GUARDED_BY(mutex_);
  std::shared_ptr<const FirstStage> first_stage_ TIDELINE_GUARDED_BY(mutex_);
  budget::AccuracyBudget budget_ TIDELINE_GUARDED_BY(mutex_);
  CheckOrders orders_ TIDELINE_GUARDED_BY(mutex_);
  std::int64_t fitted_ms_ TIDELINE_GUARDED_BY(mutex_) = 0;
  std::vector<MeasuredAgreement> reported_ TIDELINE_GUARDED_BY(mutex_);  // by the node
  std::vector<MeasuredAgreement> new_breaches_ TIDELINE_GUARDED_BY(mutex_);
  std::map<budget::Option, MeasuredAgreement> breaches_ TIDELINE_GUARDED_BY(mutex_);
  bool checks_before_returning_ TIDELINE_GUARDED_BY(mutex_) = false;
  std::optional<Comparison> delayed_ TIDELINE_GUARDED_BY(mutex_);
  // A thread's priority cannot rise again, so each has its own. Last, so that they end first.
  ThreadPool routine_{1}, urgent_{1};
};

}  // namespace tideline
