#include "node/daemon/request.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>

#include "core/base/error_reason.h"
#include "core/base/guard.h"
#include "core/base/log.h"
#include "net/client/stage_cache.h"
#include "node/daemon/coding.h"
#include "node/daemon/core.h"
#include "node/daemon/upstream.h"

namespace tideline {
namespace {

using Clock = std::chrono::steady_clock;

// RESULT or ERROR. The request has ended for its caller before the first byte leaves, so that its id and its room are free when
// the answer arrives.
class OutgoingAnswer final : public Outgoing {
 public:
  OutgoingAnswer(std::shared_ptr<Upstream> upstream, std::uint64_t id) : upstream_(std::move(upstream)), id_(id) {}
  ~OutgoingAnswer() override {
    if (!counts) return;
    leave();
    upstream_->answered();
  }

  bool counts = false;  // the request's one answer, from here on

  wire::RunResult result;
  TensorSet tensors;
  std::optional<wire::ErrorMessage> error;
  Nanos latency{0};
  bool is_late = false;

  Status write(Channel& channel) override {
    leave();
    const SteadyTime until = upstream_->patience(tensors.total_bytes());
    Status sent = error ? channel.send(id_, *error, until) : channel.send(id_, result, tensors.bytes, until);
    // What may not be sent was not: the caller hears why.
    if (!sent && sent.error().code == ErrorCode::kInvalidArgument && !error) {
      error = wire::to_message(sent.error(), upstream_->core().options.name);
      sent = channel.send(id_, *error, until);
    }
    count();
    if (logs(LogLevel::kDebug)) log(LogLevel::kDebug, describe());
    return sent;
  }
  void dropped(const Error&) override {}

 private:
  void count() const {
    NodeCore& core = upstream_->core();
    // Dropped for its deadline, or cancelled by its caller, as when another route has answered first.
    if (error && error->error.code == ErrorCode::kCancelled) {
      ++core.request_metrics.frames_dropped;
      return;
    }
    ++(error ? core.requests_failed : core.requests_done);
    if (is_late) ++core.request_metrics.deadlines_missed;
    if (error) return;
    core.request_metrics.latency.observe(latency);
    core.request_metrics.bytes_returned += tensors.total_bytes();
  }
  // "request 7 of 'caller': 12.3 ms, 11.9 ms of it in the engine; 40 B back".
  std::string describe() const {
    const std::string whose = fmt::format("request {} of '{}'", id_, upstream_->caller().name());
    if (error) return fmt::format("{} failed: {}", whose, error->error.message);
    // The last timing is this node's, where it has computed or passed on.
    const wire::StageTiming here = result.stages.empty() ? wire::StageTiming{} : result.stages.back();
    const auto millis = [](std::uint64_t ns) { return format_millis(Millis(static_cast<double>(ns) / 1e6)); };
    return fmt::format("{}: {}, {} of it in the engine; {} returned", whose, millis(here.total_ns), millis(here.compute_ns),
                       format_bytes(tensors.total_bytes()));
  }
  void leave() {
    if (left_) return;
    left_ = true;
    upstream_->end(id_);
  }

  const std::shared_ptr<Upstream> upstream_;
  const std::uint64_t id_;
  bool left_ = false;
};

}  // namespace

Result<std::unique_ptr<Request>> Request::begin(std::shared_ptr<Upstream> from, std::uint64_t id, std::uint64_t epoch,
                                                std::uint64_t bytes, SteadyTime arrived, SteadyTime deadline) {
  std::unique_ptr<Request> request(new Request(std::move(from), id, epoch, arrived, deadline));
  TIDELINE_TRY(request->cancel, request->from_->begin(id, bytes, deadline));
  request->answered_ = false;
  request->from_->core().request_metrics.bytes_received += bytes;
  return request;
}

Request::~Request() {
  if (answered_) return;
  try {
    auto outgoing = std::make_unique<OutgoingAnswer>(from_, id_);
    outgoing->error =
        wire::to_message({ErrorCode::kOverloaded, "out of memory or threads; try again later"}, from_->core().options.name);
    outgoing->counts = true;
    from_->outbox().post(std::move(outgoing));
  } catch (const std::exception&) {
    report_exception("reporting a failed request");
    // Not even memory to say so: the connection's end is the answer to everything on it.
    from_->end(id_);
    from_->answered();
    from_->shut_down();
  }
}

std::optional<Error> Request::over(SteadyTime now) const {
  if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "the client cancelled the request"};
  if (now > deadline)
    return Error{ErrorCode::kDeadlineExceeded, "the deadline passed while the request waited here", ErrorReason::kShed};
  return std::nullopt;
}

void Request::answer(std::unique_ptr<Request> request) {
  const bool is_shared = std::ranges::any_of(request->caches, &wire::CacheWord::is_shared);
  for (const FeatureCache::Visit& visit : request->visits)
    if (const auto word = FeatureCache::learn(visit, request->tensors, request->ending, repeated_age(request->caches), is_shared))
      request->caches.push_back(*word);
  auto outgoing = std::make_unique<OutgoingAnswer>(request->from_, request->id_);
  outgoing->result.epoch = request->epoch_;
  outgoing->result.ending = request->ending;
  outgoing->result.caches = std::move(request->caches);
  outgoing->result.absent = std::move(request->absent);
  if (auto tensors = announce(request->tensors))
    outgoing->result.tensors = std::move(*tensors);
  else
    outgoing->error = wire::to_message(tensors.error(), request->from_->core().options.name);
  const SteadyTime now = Clock::now();
  outgoing->latency = now - request->arrived;
  outgoing->is_late = now > request->deadline;
  if (!request->timings.empty()) request->timings.back().total_ns = nanoseconds(outgoing->latency);
  // Only the last node of a route reports its load. A light one is not worth its bytes.
  if (const double load = request->timings.size() == 1 ? request->from_->core().slot.recent_load() : 0; load >= 0.5)
    request->timings.back().load_percent = static_cast<std::uint8_t>(std::lround(100 * load));
  outgoing->result.stages = std::move(request->timings);
  outgoing->tensors = std::move(request->tensors);
  request->answered_ = outgoing->counts = true;
  Upstream& upstream = *request->from_;
  upstream.outbox().post(std::move(outgoing));
}

void Request::fail(std::unique_ptr<Request> request, const Error& error) {
  auto outgoing = std::make_unique<OutgoingAnswer>(request->from_, request->id_);
  outgoing->is_late = error.code == ErrorCode::kDeadlineExceeded || Clock::now() > request->deadline;
  outgoing->error = wire::to_message(error, request->from_->core().options.name);
  request->answered_ = outgoing->counts = true;
  request->from_->outbox().post(std::move(outgoing));
}

}  // namespace tideline
