// LossCheck: watches the requests of tasks with an accuracy budget. It repeats a few lossy ones with the original model in this
// process, off their path, records frames to fit to, and follows boxes where that is within the budget.
// Thread-safe; a shared pointer must own it.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/base/mutex.h"
#include "core/platform/thread_pool.h"
#include "models/load/load.h"
#include "models/output/drift_checks.h"
#include "planning/choose/lossy_options.h"
#include "runtime/deploy/measured_agreement.h"
#include "runtime/executors/executor.h"

namespace tideline {

// Consecutive frames of a source, as image files.
struct SceneFrames {
  static constexpr std::size_t kCountMin = 40, kCountMax = 160;
  static constexpr Bytes kBytesMax = Bytes{256} << 20U;
  // Frames that are closer together add little evidence.
  static constexpr double kRateMax = 5;

  std::vector<std::string> files = {};
  Bytes bytes = 0;
  double rate_hz = 0;

  bool is_full() const { return files.size() >= kCountMax || bytes >= kBytesMax; }
  void add(std::string file) { bytes += files.emplace_back(std::move(file)).size(); }
};

MeasuredAgreement measured_agreement(std::string option, const SceneAgreement& scene, const std::vector<std::string>& labels);

class LossCheck : public std::enable_shared_from_this<LossCheck> {
 public:
  // The original on one thread of this process. The checks of one model can share it.
  static Result<std::shared_ptr<Executor>> open_exact(const LoadedModel& loaded, const CancelToken& cancel);
  // `exact` runs `loaded`, which need not outlive this. `threshold`: LossBudget::threshold(). REQUIRES: a picture_tensor().
  LossCheck(const LoadedModel& loaded, std::shared_ptr<Executor> exact, double max_loss, std::optional<BoxThreshold> threshold);
  ~LossCheck() { stop_.cancel(); }
  LossCheck(const LossCheck&) = delete;
  LossCheck& operator=(const LossCheck&) = delete;

  // Whether the routes must return weak boxes.
  bool needs_weak_boxes() const { return threshold_ && threshold_->margin > 0; }
  // For all routes of one source. Their results name their option as the variant, unless they are exact. Those of the returned
  // executor have no weak boxes. `may_follow`: the frames are those of one camera.
  std::shared_ptr<Executor> watch(std::shared_ptr<Executor> routes, bool may_follow);
  // From now on, results are followed as far as these allow.
  void set_following(const std::vector<FollowingOption>& options);

  std::vector<MeasuredAgreement> measured() const;
  // The options that have left the budget. Their measurements start again.
  std::vector<MeasuredAgreement> take_breaches();
  // After a new fit.
  void forget();

  // Waits for the next frames, until they are full or none comes for `timeout`. One call at a time.
  SceneFrames record(Nanos timeout, const CancelToken& cancel);

 private:
  class Watched;
  struct FollowedCount {
    std::string option;
    std::uint64_t results = 0, followed = 0;
  };
  void offer_frame(SteadyTime arrived, const std::vector<Tensor>& inputs);
  void offer_result(const std::vector<Tensor>& inputs, const InferResponse& response, bool may_follow);
  bool follows_any() const;
  std::uint32_t following_limit(const std::string& option) const;
  std::vector<MeasuredAgreement> describe(const DriftChecks::Agreements& checked) const TIDELINE_REQUIRES(mutex_);
  void compare(const std::string& option, const SharedInputs& inputs, const std::vector<Tensor>& outputs);

  const std::shared_ptr<Executor> exact_;
  const std::size_t picture_;
  const std::vector<std::string> labels_;
  const std::optional<BoxThreshold> threshold_;
  const std::optional<InputSection> followed_input_;  // nothing: the model's results cannot be followed
  const CancelToken stop_;
  mutable Mutex mutex_;
  DriftChecks checks_ TIDELINE_GUARDED_BY(mutex_);
  std::map<std::string, std::uint32_t> following_ TIDELINE_GUARDED_BY(mutex_);  // the limit, by option
  std::map<std::string, FollowedCount> followed_ TIDELINE_GUARDED_BY(mutex_);   // by following_name()
  bool is_comparing_ TIDELINE_GUARDED_BY(mutex_) = false;
  std::optional<SceneFrames> recording_ TIDELINE_GUARDED_BY(mutex_);
  SteadyTime first_recorded_ TIDELINE_GUARDED_BY(mutex_);
  SteadyTime last_recorded_ TIDELINE_GUARDED_BY(mutex_);
  // A thread's priority cannot rise again, so each has its own. Last, so that they end first.
  ThreadPool routine_{1}, urgent_{1};
};

}  // namespace tideline
