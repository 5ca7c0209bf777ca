#include "runtime/deploy/loss_check.h"

#include <utility>

#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/background.h"
#include "core/tensor/lists.h"
#include "runtime/executors/local_executor.h"
#include "runtime/gating/following.h"

namespace tideline {
namespace {

constexpr std::chrono::minutes kCheckTimeout{10};
// With room for a camera's jitter.
constexpr Millis kRecordedGapMin{900 / SceneFrames::kRateMax};
constexpr std::chrono::milliseconds kRecordingPoll{200};

}  // namespace

MeasuredAgreement measured_agreement(std::string option, const SceneAgreement& scene, const std::vector<std::string>& labels) {
  MeasuredAgreement measured{
      .option = std::move(option), .frames = scene.frames(), .overall = scene.overall(), .strict = scene.strict()};
  if (const auto worst = scene.worst_class()) {
    const auto index = static_cast<std::size_t>(worst->label);
    measured.worst_class = index < labels.size() ? printable(labels[index]) : "class " + std::to_string(worst->label);
    measured.of_worst_class = worst->agreement;
  }
  return measured;
}

class LossCheck::Watched final : public Executor {
 public:
  Watched(std::shared_ptr<LossCheck> check, std::shared_ptr<Executor> routes, std::shared_ptr<SourceGates> following)
      : check_(std::move(check)), routes_(std::move(routes)), following_(std::move(following)) {}

  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override {
    const bool follows = following_ && request.frame.arrived != SteadyTime() && check_->follows_any();
    TIDELINE_TRY(auto pending, follows ? following_->start(routes_, request) : routes_->start(request));
    return std::unique_ptr<Pending>(std::make_unique<Call>(*check_, request, follows, std::move(pending)));
  }
  std::uint32_t max_in_flight() const override { return routes_->max_in_flight(); }

 private:
  struct Call final : Pending {
    Call(LossCheck& owner, const InferRequest& sent, bool follows, std::unique_ptr<Pending> started)
        : check(owner), inputs(sent.inputs), arrived(sent.frame.arrived), may_follow(follows), pending(std::move(started)) {}
    Result<InferResponse> wait() override {
      Result<InferResponse> response = pending->wait();
      if (!response) return response;
      // A warm-up is no frame of the scene. Frames are offered only now, so that a damaged image cannot fail a fit.
      if (arrived != SteadyTime()) {
        check.offer_frame(arrived, *inputs);
        check.offer_result(*inputs, *response, may_follow);
      }
      if (check.needs_weak_boxes() && !response->outputs.empty()) drop_weak_boxes(check.threshold_->score, response->outputs[0]);
      return response;
    }
    LossCheck& check;
    const SharedInputs inputs;
    const SteadyTime arrived;
    const bool may_follow;
    const std::unique_ptr<Pending> pending;
  };
  const std::shared_ptr<LossCheck> check_;
  const std::shared_ptr<Executor> routes_;
  const std::shared_ptr<SourceGates> following_;  // null: it never follows
};

Result<std::shared_ptr<Executor>> LossCheck::open_exact(const LoadedModel& loaded, const CancelToken& cancel) {
  return open_local_with_weak_boxes(loaded, {.threads = 1}, cancel);
}

LossCheck::LossCheck(const LoadedModel& loaded, std::shared_ptr<Executor> exact, double max_loss,
                     std::optional<BoxThreshold> threshold)
    : exact_(std::move(exact)),
      picture_(picture_tensor(loaded.chain).value_or(0)),
      labels_(loaded.labels),
      threshold_(threshold),
      followed_input_(can_follow(loaded.chain) ? loaded.chain.input : std::nullopt),
      checks_(loaded.result_parts, threshold, max_loss) {}

std::shared_ptr<Executor> LossCheck::watch(std::shared_ptr<Executor> routes, bool may_follow) {
  std::shared_ptr<SourceGates> following;
  if (may_follow && followed_input_) {
    const auto limit = [own = shared_from_this()](const std::string& option) { return own->following_limit(option); };
    following = make_following_gate(*followed_input_, picture_, BoxFollower(threshold_->score, limit));
  }
  return std::make_shared<Watched>(shared_from_this(), std::move(routes), std::move(following));
}

void LossCheck::set_following(const std::vector<FollowingOption>& options) {
  const MutexLock lock(mutex_);
  following_.clear();
  for (const FollowingOption& each : options)
    if (each.is_within_budget) following_[each.option] = each.frames;
}

bool LossCheck::follows_any() const {
  const MutexLock lock(mutex_);
  return !following_.empty();
}

std::uint32_t LossCheck::following_limit(const std::string& option) const {
  const MutexLock lock(mutex_);
  const auto found = following_.find(option);
  return found == following_.end() ? 0 : found->second;
}

void LossCheck::offer_result(const std::vector<Tensor>& inputs, const InferResponse& response, bool may_follow) {
  const ResultOrigin& origin = response.origin;
  const std::vector<Tensor>& outputs = response.outputs;
  const MutexLock lock(mutex_);
  // As in the fit, the followed results are judged together with those that they follow.
  const bool is_following = origin.is_followed || (may_follow && following_.contains(origin.variant));
  const std::string option = is_following ? following_name(origin.variant) : origin.variant;
  if (is_following) {
    FollowedCount& count = followed_.try_emplace(option, FollowedCount{origin.variant}).first->second;
    ++count.results;
    count.followed += origin.is_followed ? 1 : 0;
  }
  if (!checks_.count_result(option, !is_comparing_)) return;
  if (origin.variant.empty() && !origin.is_followed) return checks_.compare(option, outputs, outputs);
  const bool is_urgent = checks_.suspects(option);
  ThreadPool& pool = is_urgent ? urgent_ : routine_;
  // A request may only have borrowed its inputs.
  is_comparing_ =
      pool.post([this, option, is_urgent, sent = share_inputs(copies_of(inputs)), result = share_inputs(copies_of(outputs))] {
        if (is_urgent)
          lower_thread_priority();
        else
          use_spare_time_only();
        guarded("checking a result", [&] { compare(option, sent, *result); });
        const MutexLock done(mutex_);
        is_comparing_ = false;
      });
}

void LossCheck::compare(const std::string& option, const SharedInputs& inputs, const std::vector<Tensor>& outputs) {
  const auto reference = exact_->run({.inputs = inputs, .timeout = kCheckTimeout, .cancel = stop_});
  if (!reference && !stop_.cancelled()) log(LogLevel::kWarning, "cannot check a lossy result: " + reference.error().message);
  const MutexLock lock(mutex_);
  if (reference && reference->outputs.size() == outputs.size()) checks_.compare(option, reference->outputs, outputs);
}

std::vector<MeasuredAgreement> LossCheck::describe(const DriftChecks::Agreements& checked) const {
  std::vector<MeasuredAgreement> all;
  for (const auto& [name, scene] : checked) {
    MeasuredAgreement& measured = all.emplace_back(measured_agreement(name, scene, labels_));
    const auto count = followed_.find(name);
    if (count == followed_.end()) continue;
    measured.option = count->second.option;
    measured.followed = static_cast<double>(count->second.followed) / static_cast<double>(count->second.results);
  }
  return all;
}

std::vector<MeasuredAgreement> LossCheck::measured() const {
  const MutexLock lock(mutex_);
  return describe(checks_.measured());
}

std::vector<MeasuredAgreement> LossCheck::take_breaches() {
  const MutexLock lock(mutex_);
  return describe(checks_.take_breaches());
}

void LossCheck::forget() {
  const MutexLock lock(mutex_);
  checks_.forget();
  followed_.clear();
}

void LossCheck::offer_frame(SteadyTime arrived, const std::vector<Tensor>& inputs) {
  const MutexLock lock(mutex_);
  // The gap also leaves out retries and hedges.
  if (!recording_ || recording_->is_full() || arrived - last_recorded_ < kRecordedGapMin) return;
  const std::string_view file(reinterpret_cast<const char*>(inputs[picture_].data.data()), inputs[picture_].data.size());
  // A repeated image, such as that of a health check, is no further evidence.
  if (!recording_->files.empty() && recording_->files.back() == file) return;
  if (recording_->files.empty())
    first_recorded_ = arrived;
  else
    recording_->rate_hz = 1e3 * static_cast<double>(recording_->files.size()) / Millis(arrived - first_recorded_).count();
  last_recorded_ = arrived;
  recording_->add(std::string(file));
}

SceneFrames LossCheck::record(Nanos timeout, const CancelToken& cancel) {
  const MutexLock lock(mutex_);
  recording_.emplace();
  last_recorded_ = std::chrono::steady_clock::now();
  while (!recording_->is_full() && std::chrono::steady_clock::now() - last_recorded_ < timeout && !cancel.cancelled()) {
    const MutexPause pause(mutex_);
    (void)cancel.wait_for(kRecordingPoll);
  }
  return *std::exchange(recording_, std::nullopt);
}

}  // namespace tideline
