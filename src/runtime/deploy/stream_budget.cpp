#include "runtime/deploy/stream_budget.h"

#include <utility>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/base/text.h"
#include "core/image/image.h"
#include "runtime/camera/frame_scale.h"

namespace tideline::streams {

StreamBudget::StreamBudget(const HostedBudget& budget, std::shared_ptr<Executor> exact, const StreamCaller& caller,
                           std::string task)
    : node_(caller.node),
      owner_(caller.owner),
      task_(std::move(task)),
      exact_(budget.exact),
      check_(std::make_shared<LossCheck>(budget.rules, std::move(exact))),
      follower_(check_->make_follower()) {}

bool StreamBudget::can_serve(const HostedBudget& budget, const StreamCaller& caller) const {
  return budget.rules == check_->rules() && budget.exact == exact_ && caller.owner == owner_;
}

void StreamBudget::set_orders(CheckOrders orders) {
  const MutexLock lock(mutex_);
  if (std::exchange(sample_, orders.sample) != orders.sample) sampled_ = 0;
  check_->take_orders(std::move(orders));
}

bool StreamBudget::has_withdrawn(const HostedDispatch& terms) {
  for (const MeasuredAgreement& breach : check_->take_breaches())
    log(LogLevel::kWarning, fmt::format("task '{}': {}; its latest results are outside the budget, so it is withdrawn",
                                        printable(task_), printable(breach.text(), 400)));
  const std::set<std::string> withdrawn = check_->withdrawn();
  return withdrawn.contains(terms.first.option) || withdrawn.contains(terms.fallback.option);
}

void StreamBudget::restrict_plans(wire::StartStream& request, HostedDispatch& terms, int workers) {
  const std::set<std::string> withdrawn = check_->withdrawn();
  const dispatch::RouteTerms exact{.engine = node_, .workers = workers};
  if (withdrawn.contains(terms.first.option)) {
    request.parts = exact_.parts;
    request.roots = exact_.roots;
    request.fallback_parts.clear();
    terms.first = exact;
    terms.fallback.option.clear();
    // Nothing is reserved for this plan, so it must not displace the guaranteed frames of other tasks.
    terms.contract.guaranteed_hz = 0;
  } else if (withdrawn.contains(terms.fallback.option)) {
    request.fallback_parts = exact_.parts;
    request.fallback_roots = exact_.roots;
    terms.fallback = exact;
    terms.fallback.share = 0;
  }
  takes_quantiser_ =
      budget::Option::named(terms.first.option).has_quantiser() || budget::Option::named(terms.fallback.option).has_quantiser();
  request.variant = terms.first.option;
  request.fallback_variant = terms.fallback.option;
}

SampledFrame StreamBudget::sample(const InferRequest& request) {
  const FrameInfo& frame = request.frame;
  MutexLock lock(mutex_);
  const std::uint64_t wanted = sample_;
  if (wanted == 0 || sampled_ >= SceneFrames::kCountMax || !request.inputs) return {};
  if (sampled_ > 0 && Millis(static_cast<double>(frame.taken_ms - last_sampled_ms_)) < SceneFrames::kGapMin) return {};
  ++sampled_;
  last_sampled_ms_ = frame.taken_ms;
  lock.unlock();
  const Buffer& data = (*request.inputs)[check_->rules().signature.image_input].data;
  const std::string_view file(reinterpret_cast<const char*>(data.data()), data.size());
  if (image_format(data.span()) != ImageFormat::kPng || !frame.snapshot) return {wanted, std::string(file)};
  // Scaled pixels are ten times as large.
  auto jpeg = camera::jpeg_of_scaled(file, *frame.snapshot);
  return jpeg ? SampledFrame{wanted, std::move(*jpeg)} : SampledFrame();
}

}  // namespace tideline::streams
