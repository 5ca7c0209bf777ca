#include "runtime/deploy/loss_check.h"

#include <utility>

#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/background.h"
#include "core/tensor/lists.h"
#include "runtime/executors/local_executor.h"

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
  Watched(std::shared_ptr<LossCheck> check, std::shared_ptr<Executor> routes)
      : check_(std::move(check)), routes_(std::move(routes)) {}

  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override {
    TIDELINE_TRY(auto pending, routes_->start(request));
    return std::unique_ptr<Pending>(std::make_unique<Call>(*check_, request, std::move(pending)));
  }
  std::uint32_t max_in_flight() const override { return routes_->max_in_flight(); }

 private:
  struct Call final : Pending {
    Call(LossCheck& owner, const InferRequest& sent, std::unique_ptr<Pending> started)
        : check(owner), inputs(sent.inputs), arrived(sent.frame.arrived), pending(std::move(started)) {}
    Result<InferResponse> wait() override {
      Result<InferResponse> response = pending->wait();
      if (!response) return response;
      // A warm-up is no frame of the scene. Frames are offered only now, so that a damaged image cannot fail a fit.
      if (arrived != SteadyTime()) {
        check.offer_frame(arrived, *inputs);
        check.offer_result(response->origin.variant, *inputs, response->outputs);
      }
      if (check.needs_weak_boxes() && !response->outputs.empty()) drop_weak_boxes(check.threshold_->score, response->outputs[0]);
      return response;
    }
    LossCheck& check;
    const SharedInputs inputs;
    const SteadyTime arrived;
    const std::unique_ptr<Pending> pending;
  };
  const std::shared_ptr<LossCheck> check_;
  const std::shared_ptr<Executor> routes_;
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
      checks_(loaded.result_parts, threshold, max_loss) {}

std::shared_ptr<Executor> LossCheck::watch(std::shared_ptr<Executor> routes) {
  return std::make_shared<Watched>(shared_from_this(), std::move(routes));
}

void LossCheck::offer_result(const std::string& option, const std::vector<Tensor>& inputs, const std::vector<Tensor>& outputs) {
  const MutexLock lock(mutex_);
  if (!checks_.count_result(option, !is_comparing_)) return;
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

std::vector<MeasuredAgreement> LossCheck::measured() const {
  std::vector<MeasuredAgreement> all;
  const MutexLock lock(mutex_);
  for (const auto& [option, scene] : checks_.measured()) all.push_back(measured_agreement(option, scene, labels_));
  return all;
}

std::vector<MeasuredAgreement> LossCheck::take_breaches() {
  std::vector<MeasuredAgreement> breaches;
  const MutexLock lock(mutex_);
  for (const auto& [option, scene] : checks_.take_breaches()) breaches.push_back(measured_agreement(option, scene, labels_));
  return breaches;
}

void LossCheck::forget() {
  const MutexLock lock(mutex_);
  checks_.forget();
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
