#include "runtime/deploy/loss_check.h"

#include <algorithm>
#include <utility>

#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/background.h"
#include "core/platform/wall_time.h"
#include "core/tensor/lists.h"
#include "runtime/executors/local_executor.h"
#include "runtime/gating/following.h"

namespace tideline {
namespace {

constexpr std::chrono::minutes kCheckTimeout{10};
constexpr std::chrono::milliseconds kRecordingPoll{200};
// A gap of so many times the others is a pause between visits, and says nothing of the source's rate.
constexpr double kPauseFactor = 10;

// Whether a fit could count this frame. Results that have gone to another node are unknown, and so may be evidence.
bool is_evidence(const CheckRules& rules, const std::vector<Tensor>& outputs) {
  if (std::ranges::any_of(rules.parts, [&](const ResultPart& part) { return part.tensor >= outputs.size(); })) return true;
  return rules.parts.empty() || !SceneAgreement(rules.parts, rules.threshold, 1).add(outputs, outputs).empty();
}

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

CheckRules check_rules_of(const LoadedModel& loaded, double max_loss, std::optional<BoxThreshold> threshold) {
  return {.max_loss = max_loss,
          .signature = signature_of(loaded),
          .parts = loaded.result_parts,
          .threshold = threshold,
          .can_follow = threshold && can_follow(loaded.chain)};
}

class LossCheck::Watched final : public Executor {
 public:
  Watched(std::shared_ptr<LossCheck> check, std::shared_ptr<Executor> routes, std::shared_ptr<SourceGates> following)
      : check_(std::move(check)), routes_(std::move(routes)), following_(std::move(following)) {}

  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override {
    const bool follows = following_ && request.frame.arrived != SteadyTime() && check_->follows_any();
    TIDELINE_TRY(auto pending, follows ? following_->start(routes_, request) : routes_->start(request));
    return std::unique_ptr<Pending>(std::make_unique<Call>(check_, request, follows, std::move(pending)));
  }
  std::uint32_t max_in_flight() const override { return routes_->max_in_flight(); }

 private:
  struct Call final : Pending {
    Call(std::shared_ptr<LossCheck> owner, const InferRequest& sent, bool follows, std::unique_ptr<Pending> started)
        : check(std::move(owner)),
          inputs(sent.inputs),
          arrived(sent.frame.arrived),
          may_follow(follows),
          pending(std::move(started)) {}
    Result<InferResponse> wait() override {
      Result<InferResponse> response = pending->wait();
      if (!response) return response;
      // A warm-up is no frame of the scene. Frames are offered only now, so that a damaged image cannot fail a fit.
      if (arrived != SteadyTime()) {
        if (wants_frames() && is_evidence(check->rules_, response->outputs)) check->offer_frame(arrived, *inputs);
        check->offer_result(inputs, *response, may_follow);
      }
      if (check->needs_weak_boxes() && !response->outputs.empty())
        drop_weak_boxes(check->rules_.threshold->score, response->outputs[0]);
      return response;
    }
    bool wants_frames() const {
      const MutexLock lock(check->mutex_);
      return check->orders_.sample != 0;
    }
    const std::shared_ptr<LossCheck> check;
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

LossCheck::LossCheck(CheckRules rules, std::shared_ptr<Executor> exact)
    : exact_(std::move(exact)), rules_(std::move(rules)), checks_(rules_.parts, rules_.threshold, rules_.max_loss) {}

std::shared_ptr<SourceGates> LossCheck::make_follower() {
  if (!rules_.can_follow) return nullptr;
  const auto limit = [own = shared_from_this()](const std::string& option) { return own->following_limit(option); };
  return make_following_gate(*rules_.signature.input, rules_.signature.image_input, BoxFollower(rules_.threshold->score, limit));
}

std::shared_ptr<Executor> LossCheck::watch(std::shared_ptr<Executor> routes, std::shared_ptr<SourceGates> follower) {
  return std::make_shared<Watched>(shared_from_this(), std::move(routes), std::move(follower));
}

void LossCheck::check_before_returning() {
  const MutexLock lock(mutex_);
  checks_before_returning_ = true;
}

void LossCheck::set_options(const LossyOptions& lossy) {
  const MutexLock lock(mutex_);
  orders_.following.clear();
  for (const FollowingOption& each : lossy.following)
    if (each.is_within_budget) orders_.following[each.option] = each.frames;
  // After a fit the frames are not needed, and after a withdrawal they are of the scene before.
  if (lossy.fitted_ms != orders_.fit) {
    recording_.reset();
    orders_.sample = 0;
  }
  // A withdrawal is no new fit, so a node must not forget what it has withdrawn.
  if (lossy.fitted_ms == 0 || std::exchange(orders_.fit, lossy.fitted_ms) == lossy.fitted_ms) return;
  reported_ = {};
  taken_breaches_.clear();
}

void LossCheck::set_following(std::map<std::string, std::uint32_t> limits) {
  const MutexLock lock(mutex_);
  orders_.following = std::move(limits);
}

bool LossCheck::follows_any() const {
  const MutexLock lock(mutex_);
  return !orders_.following.empty();
}

std::uint32_t LossCheck::following_limit(const std::string& option) const {
  const MutexLock lock(mutex_);
  const auto found = orders_.following.find(option);
  return found == orders_.following.end() ? 0 : found->second;
}

void LossCheck::offer_result(const SharedInputs& inputs, InferResponse& response, bool may_follow) {
  const ResultOrigin& origin = response.origin;
  const std::vector<Tensor>& outputs = response.outputs;
  const MutexLock lock(mutex_);
  // As in the fit, the followed results are judged together with those that they follow.
  const bool is_following = origin.is_followed || (may_follow && orders_.following.contains(origin.variant));
  const std::string option = is_following ? following_name(origin.variant) : origin.variant;
  if (is_following) {
    FollowedCount& count = followed_.try_emplace(option, FollowedCount{origin.variant}).first->second;
    ++count.results;
    count.followed += origin.is_followed ? 1 : 0;
  }
  if (!checks_.count_result(option, !is_comparing_)) return;
  if (origin.variant.empty() && !origin.is_followed) return checks_.compare(option, outputs, outputs);
  if (checks_before_returning_) {
    response.finished = response.finished.value_or(std::chrono::steady_clock::now());
    const MutexPause pause(mutex_);
    return compare(option, inputs, outputs);
  }
  const bool is_urgent = checks_.suspects(option);
  ThreadPool& pool = is_urgent ? urgent_ : routine_;
  // A request may only have borrowed its inputs.
  is_comparing_ =
      pool.post([this, option, is_urgent, sent = share_inputs(copies_of(*inputs)), result = share_inputs(copies_of(outputs))] {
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
    MeasuredAgreement& measured = all.emplace_back(measured_agreement(name, scene, rules_.signature.labels));
    const auto count = followed_.find(name);
    if (count == followed_.end()) continue;
    measured.option = count->second.option;
    measured.followed = static_cast<double>(count->second.followed) / static_cast<double>(count->second.results);
  }
  return all;
}

std::vector<MeasuredAgreement> LossCheck::measured() const {
  const MutexLock lock(mutex_);
  return exact_ ? describe(checks_.measured()) : reported_.measured;
}

std::vector<MeasuredAgreement> LossCheck::take_breaches() {
  const MutexLock lock(mutex_);
  std::vector<MeasuredAgreement> breaches = describe(checks_.take_breaches());
  for (const MeasuredAgreement& breach : reported_.breaches)
    if (taken_breaches_.insert(breach.name()).second) breaches.push_back(breach);
  for (const MeasuredAgreement& breach : breaches) withdrawn_.insert_or_assign(breach.name(), breach);
  return breaches;
}

std::vector<MeasuredAgreement> LossCheck::withdrawn() const {
  const MutexLock lock(mutex_);
  std::vector<MeasuredAgreement> all;
  all.reserve(withdrawn_.size());
  for (const auto& [name, breach] : withdrawn_) all.push_back(breach);
  return all;
}

void LossCheck::forget() {
  const MutexLock lock(mutex_);
  checks_.forget();
  followed_.clear();
}

void LossCheck::offer_frame(SteadyTime arrived, const std::vector<Tensor>& inputs) {
  const Buffer& file = inputs[rules_.signature.image_input].data;
  const MutexLock lock(mutex_);
  add_frame(arrived.time_since_epoch(), {reinterpret_cast<const char*>(file.data()), file.size()});
}

void LossCheck::add_frame(Millis taken, std::string_view file) {
  if (!recording_ || recording_->is_full()) return;
  if (recording_->files.empty()) {
    first_taken_ = taken;
  } else {
    // The gap also leaves out retries and hedges. A repeated image, such as that of a health check, is no further evidence.
    if (taken - last_taken_ < SceneFrames::kGapMin || recording_->files.back() == file) return;
    const auto gaps = static_cast<double>(recording_->files.size());
    const Millis gap = taken - last_taken_, mean = gaps > 1 ? (last_taken_ - first_taken_) / (gaps - 1) : gap;
    // Either this gap is a pause, or the earlier ones were.
    if (std::max(gap, mean) > kPauseFactor * std::min(gap, mean)) first_taken_ = taken - gaps * std::min(gap, mean);
    recording_->rate_hz = 1e3 * gaps / (taken - first_taken_).count();
  }
  last_taken_ = taken;
  last_recorded_ = std::chrono::steady_clock::now();
  recording_->add(std::string(file));
  if (recording_->is_full()) orders_.sample = 0;
}

SceneFrames LossCheck::record(Nanos timeout, const CancelToken& cancel) {
  const MutexLock lock(mutex_);
  orders_.sample = 0;
  last_recorded_ = std::chrono::steady_clock::now();
  while (!cancel.cancelled()) {
    if (!recording_) recording_.emplace();
    if (recording_->is_full()) return *std::exchange(recording_, std::nullopt);
    if (orders_.sample == 0) orders_.sample = static_cast<std::uint64_t>(wall_ms());
    // The recording stays open, so that a quiet scene fills it over several visits and calls.
    if (std::chrono::steady_clock::now() - last_recorded_ >= timeout) return *recording_;
    const MutexPause pause(mutex_);
    (void)cancel.wait_for(kRecordingPoll);
  }
  orders_.sample = 0;
  return std::exchange(recording_, std::nullopt).value_or(SceneFrames());
}

CheckOrders LossCheck::orders() const {
  const MutexLock lock(mutex_);
  return orders_;
}

void LossCheck::take_report(CheckReport report) {
  const MutexLock lock(mutex_);
  if (report.fit == orders_.fit) reported_ = std::move(report);
}

void LossCheck::take_frame(Millis taken, const SampledFrame& frame) {
  const MutexLock lock(mutex_);
  if (frame.sample == orders_.sample) add_frame(taken, frame.file);
}

}  // namespace tideline
