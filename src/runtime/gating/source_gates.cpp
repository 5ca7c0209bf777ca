#include "runtime/gating/source_gates.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/base/dropped_frame.h"
#include "core/tensor/lists.h"
#include "net/client/stage_cache.h"

namespace tideline {

class SourceGates::Gated final : public Executor::Pending {
 public:
  Gated(std::shared_ptr<SourceGates> gates, std::shared_ptr<Executor> executor, InferRequest request)
      : gates_(std::move(gates)), executor_(std::move(executor)), request_(std::move(request)) {}
  // Frames that wait for this result must not wait for ever, whichever way the request ends.
  ~Gated() override {
    if (decision_.own) decision_.own->fail();
  }
  Gated(const Gated&) = delete;
  Gated& operator=(const Gated&) = delete;

  Status start() {
    decision_ = gates_->decide(request_, began_);
    if (decision_.is_hit()) return {};
    TIDELINE_TRY(sent_, executor_->start(request_));
    return {};
  }

  Result<InferResponse> wait() override { return decision_.is_hit() ? repeat() : compute(); }

 private:
  Result<InferResponse> repeat() {
    const SharedResult::Value* const known = decision_.known->wait(request_.cancel);
    // Sent now, it would pass for the newest frame and hold up those behind it.
    if (decision_.known->was_dropped()) return dropped_frame_error();
    if (known == nullptr) return executor_->run(request_);
    std::optional<std::vector<Tensor>> outputs = decision_.follow ? decision_.follow(*known) : copies_of(known->outputs);
    if (!outputs) return executor_->run(request_);
    InferResponse response;
    response.outputs = std::move(*outputs);
    response.latency = std::chrono::steady_clock::now() - began_;
    response.ending = known->ending;
    response.plan = known->plan;
    response.origin.variant = known->variant;
    response.origin.is_shared = known->is_shared;
    response.origin.is_followed = known->is_followed || decision_.follow;
    // Following is none of the model's gates, which `at_source` numbers.
    if (decision_.follow) {
      response.origin.is_repeated = true;
      response.origin.age = decision_.since_sent;
      return response;
    }
    response.at_source = {.rule = decision_.gate.value_or(0)};
    const Rules& rules = gates_->rules_;
    if (rules.decide || !std::holds_alternative<PictureGates::External>(rules.rules[response.at_source->rule]))
      response.origin.age = decision_.since_sent + known->age;
    return response;
  }

  Result<InferResponse> compute() {
    Result<InferResponse> response = sent_->wait();
    const Rules& rules = gates_->rules_;
    if (decision_.own && response && (!rules.may_keep || rules.may_keep(response->outputs)))
      decision_.own->set(
          {copies_of(response->outputs), response->ending, std::ranges::any_of(response->caches, &wire::CacheWord::is_shared),
           std::chrono::duration_cast<Nanos>(repeated_age(response->caches).value_or(response->origin.age.value_or(Millis(0)))),
           response->plan, response->origin.variant, response->origin.is_followed});
    if (decision_.own && !response && is_dropped_frame(response.error())) decision_.own->drop();
    if (decision_.own) decision_.own->fail();  // the first call counts
    if (!response || !decision_.is_checked) return response;
    if (const SharedResult::Value* const known = decision_.known->wait(request_.cancel)) {
      SourceGateOutcome outcome{.rule = decision_.gate.value_or(0), .is_checked = true};
      rules.judge(known->outputs, response->outputs, outcome);
      response->at_source = outcome;
    }
    return response;
  }

  const std::shared_ptr<SourceGates> gates_;
  const std::shared_ptr<Executor> executor_;
  const InferRequest request_;
  const SteadyTime began_ = std::chrono::steady_clock::now();
  PictureGates::Decision decision_;
  std::unique_ptr<Executor::Pending> sent_;
};

PictureGates::Decision SourceGates::decide(const InferRequest& request, SteadyTime now) {
  if (rules_.decide) {
    const MutexLock lock(mutex_);
    return rules_.decide(request, now);
  }
  if (request.frame.is_video || rules_.picture >= request.inputs->size()) return {};
  const std::span<const std::byte> picture = (*request.inputs)[rules_.picture].data.span();
  auto look = look_at(picture);
  // An image that cannot be decoded is sent, and the node refuses it.
  if (!look) return {};
  // That of the camera, where the image is scaled.
  if (request.frame.geometry != 0) look->geometry = request.frame.geometry;
  const auto run_filter = [&](std::size_t rule) -> std::shared_ptr<SharedResult> {
    auto outputs = rules_.filter(rule, picture, request.cancel);
    if (!outputs) return nullptr;
    auto result = std::make_shared<SharedResult>();
    result->set({.outputs = std::move(*outputs)});
    return result;
  };
  const MutexLock lock(mutex_);
  return state_.decide(*look, now, run_filter);
}

Result<std::unique_ptr<Executor::Pending>> SourceGates::start(const std::shared_ptr<Executor>& executor,
                                                              const InferRequest& request) {
  auto gated = std::make_unique<Gated>(shared_from_this(), executor, request);
  TIDELINE_CHECK_OK(gated->start());
  return std::unique_ptr<Executor::Pending>(std::move(gated));
}

}  // namespace tideline
