// LossCheck: watches the requests of tasks with an accuracy budget. It repeats a few lossy ones with the original model in this
// process, off their path, records frames to fit to, and follows boxes where that is within the budget.
// A camera that a node reads has two: the node's watches the requests (stream_budget.h), and the coordinator's stands for it.
// Thread-safe; a shared pointer must own it.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/mutex.h"
#include "core/platform/thread_pool.h"
#include "models/load/load.h"
#include "models/output/drift_checks.h"
#include "planning/choose/lossy_options.h"
#include "runtime/events/hosted_budget.h"
#include "runtime/events/measured_agreement.h"
#include "runtime/events/result_details.h"
#include "runtime/executors/executor.h"

namespace tideline {

class SourceGates;

// Consecutive frames of a source, as image files.
struct SceneFrames {
  static constexpr std::size_t kCountMin = 40, kCountMax = 160;
  static constexpr Bytes kBytesMax = Bytes{256} << 20U;
  // Frames that are closer together add little evidence.
  static constexpr double kRateMax = 5;
  // With room for a camera's jitter.
  static constexpr Millis kGapMin{900 / kRateMax};

  std::vector<std::string> files = {};
  Bytes bytes = 0;
  double rate_hz = 0;

  bool is_full() const { return files.size() >= kCountMax || bytes >= kBytesMax; }
  void add(std::string file) { bytes += files.emplace_back(std::move(file)).size(); }
};

MeasuredAgreement measured_agreement(std::string option, const SceneAgreement& scene, const std::vector<std::string>& labels);

// `threshold`: LossBudget::threshold(). REQUIRES: a picture_tensor().
CheckRules check_rules_of(const LoadedModel& loaded, double max_loss, std::optional<BoxThreshold> threshold);

class LossCheck : public std::enable_shared_from_this<LossCheck> {
 public:
  // The original on one thread of this process. The checks of one model can share it.
  static Result<std::shared_ptr<Executor>> open_exact(const LoadedModel& loaded, const CancelToken& cancel);
  // `exact` runs the original model. It is null for one that watches no requests.
  LossCheck(CheckRules rules, std::shared_ptr<Executor> exact);
  ~LossCheck() { stop_.cancel(); }
  LossCheck(const LossCheck&) = delete;
  LossCheck& operator=(const LossCheck&) = delete;

  const CheckRules& rules() const { return rules_; }
  // Whether the routes must return weak boxes.
  bool needs_weak_boxes() const { return rules_.threshold && rules_.threshold->margin > 0; }
  // It holds the state of following for one camera. Null: the model's results cannot be followed.
  std::shared_ptr<SourceGates> make_follower();
  // For all routes of one source. Their results name their option as the variant, unless they are exact. Those of the returned
  // executor have no weak boxes. Its requests keep the check. `follower` may be null.
  std::shared_ptr<Executor> watch(std::shared_ptr<Executor> routes, std::shared_ptr<SourceGates> follower);
  // For a source that waits for its results: from now on, each checked result waits for its check. Otherwise a recording that
  // is read at full speed would leave no spare time, and end before the checks could notice anything.
  void check_before_returning();
  // From now on, results are followed as far as these options allow.
  void set_options(const LossyOptions& lossy);
  void set_following(std::map<std::string, std::uint32_t> limits);

  std::vector<MeasuredAgreement> measured() const;
  // The options that have left the budget. Their measurements start again.
  std::vector<MeasuredAgreement> take_breaches();
  // The last breach that has been taken of each option, also before a new fit.
  std::vector<MeasuredAgreement> withdrawn() const;
  // After a new fit.
  void forget();

  // Waits for the next frames with objects, until they are full or none comes for `timeout`. An unfilled recording stays open
  // for the next call. One call at a time.
  SceneFrames record(Nanos timeout, const CancelToken& cancel);

  // For a camera that a node reads: what that node has to do now, and what it sends. `taken`: by the node's clock.
  CheckOrders orders() const;
  void take_report(CheckReport report);
  void take_frame(Millis taken, const SampledFrame& frame);

 private:
  class Watched;
  struct FollowedCount {
    std::string option;
    std::uint64_t results = 0, followed = 0;
  };
  void offer_frame(SteadyTime arrived, const std::vector<Tensor>& inputs);
  void add_frame(Millis taken, std::string_view file) TIDELINE_REQUIRES(mutex_);
  void offer_result(const SharedInputs& inputs, InferResponse& response, bool may_follow);
  bool follows_any() const;
  std::uint32_t following_limit(const std::string& option) const;
  std::vector<MeasuredAgreement> describe(const DriftChecks::Agreements& checked) const TIDELINE_REQUIRES(mutex_);
  void compare(const std::string& option, const SharedInputs& inputs, const std::vector<Tensor>& outputs);

  const std::shared_ptr<Executor> exact_;
  const CheckRules rules_;
  const CancelToken stop_;
  mutable Mutex mutex_;
  DriftChecks checks_ TIDELINE_GUARDED_BY(mutex_);
  CheckOrders orders_ TIDELINE_GUARDED_BY(mutex_);
  CheckReport reported_ TIDELINE_GUARDED_BY(mutex_);
  std::set<std::string> taken_breaches_ TIDELINE_GUARDED_BY(mutex_);                // of those reported, by name
  std::map<std::string, FollowedCount> followed_ TIDELINE_GUARDED_BY(mutex_);       // by following_name()
  std::map<std::string, MeasuredAgreement> withdrawn_ TIDELINE_GUARDED_BY(mutex_);  // by name
  bool is_comparing_ TIDELINE_GUARDED_BY(mutex_) = false;
  bool checks_before_returning_ TIDELINE_GUARDED_BY(mutex_) = false;
  std::optional<SceneFrames> recording_ TIDELINE_GUARDED_BY(mutex_);
  Millis first_taken_ TIDELINE_GUARDED_BY(mutex_){};
  Millis last_taken_ TIDELINE_GUARDED_BY(mutex_){};
  SteadyTime last_recorded_ TIDELINE_GUARDED_BY(mutex_);
  // A thread's priority cannot rise again, so each has its own. Last, so that they end first.
  ThreadPool routine_{1}, urgent_{1};
};

}  // namespace tideline
