#include "runtime/pipeline/pipeline.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include <fmt/format.h>

#include "core/base/dropped_frame.h"
#include "core/base/error_kinds.h"
#include "core/base/guard.h"
#include "core/platform/batch_scope.h"

namespace tideline {
namespace {

// After a source has thrown.
constexpr std::chrono::milliseconds kSourceRetryDelay{500};

Error out_of_resources() { return {ErrorCode::kOverloaded, "out of memory or threads"}; }

// Requests are batched if handing one to another thread costs about as much as running it.
constexpr Millis kBatchedComputeMax{0.5};
constexpr Bytes kBatchedBytesMax = 8192;

bool is_brief(const Completion& done) {
  if (!done.response) return false;
  Millis compute{0};
  for (const StageReport& stage : done.response->stages) compute += stage.compute;
  Bytes bytes = 0;
  for (const Tensor& input : *done.request.inputs) bytes += input.data.size();
  return !done.response->stages.empty() && compute <= kBatchedComputeMax && bytes <= kBatchedBytesMax;
}

bool is_dropped(const Completion& done) { return !done.response && is_dropped_frame(done.response.error()); }

}  // namespace

struct Pipeline::Started {
  Completion completion;
  std::unique_ptr<Executor::Pending> pending;
};

bool Completion::requeue() const {
  if (!ticket) return false;
  if (response || !is_outage(response.error())) return !ticket->claim();
  ticket->retry();
  return true;
}

Pipeline::Pipeline(ThreadPool& pool, PipelineOptions options) : pool_(pool), options_(std::move(options)), due_(options_.begin) {}

Result<std::shared_ptr<Pipeline>> Pipeline::start(ThreadPool& pool, PipelineOptions options) {
  std::shared_ptr<Pipeline> pipeline(new Pipeline(pool, std::move(options)));
  Lock lock(pipeline->mutex_);
  if (pipeline->options_.source && !pipeline->post_step())
    return Error{ErrorCode::kOverloaded, "cannot start a thread for requests"};
  return pipeline;
}

bool Pipeline::may_poll() const { return due_ && options_.source && !is_posted_ && !is_polling_ && room() > 0; }

std::uint64_t Pipeline::room() const {
  const std::uint64_t window = std::max(1U, std::min(options_.in_flight, options_.executor->max_in_flight()));
  const std::uint64_t undelivered_max = options_.is_sequential ? 1 : 2 * window + 2;
  return std::min(window - std::min<std::uint64_t>(window, in_flight_),
                  undelivered_max - std::min(undelivered_max, started_ - delivered_));
}

bool Pipeline::post_step() {
  const auto run = [weak = weak_from_this()] {
    const auto own = weak.lock();
    while (own && own->step()) {
    }
  };
  guarded("scheduling a request", [&] { is_posted_ = pool_.post(run, due_.value_or(SteadyTime{})); });
  return is_posted_;
}

void Pipeline::advance(Lock& lock) {
  if (stop_.cancelled()) due_.reset();
  // If that fails the next completion tries again. Without one the pool has finished.
  if (may_poll() && !post_step() && started_ == delivered_) due_.reset();
  const bool ends = !due_ && !is_polling_ && started_ == delivered_ && !std::exchange(has_ended_, true);
  if (ends) ended_.notify_all();
  lock.unlock();
  if (ends && options_.on_end) options_.on_end();
}

Source::Poll Pipeline::poll(bool may_block) {
  Source::Poll polled;
  if (!guarded("taking a frame",
               [&] { polled = may_block ? options_.source->poll(stop_) : options_.source->poll_waiting(stop_); })) {
    const SteadyTime now = std::chrono::steady_clock::now();
    polled = {.frame = SourceFrame{out_of_resources(), {.arrived = now}}, .again = now + kSourceRetryDelay};
  }
  if (polled.dropped > 0 && options_.on_dropped) guarded("counting dropped frames", [&] { options_.on_dropped(polled.dropped); });
  return polled;
}

void Pipeline::report(Completion& completion) {
  FrameInfo& frame = completion.request.frame;
  if (is_dropped(completion)) {
    dropped_ += 1 + frame.dropped;
    if (options_.on_dropped) guarded("counting dropped frames", [&] { options_.on_dropped(1); });
    return;
  }
  frame.dropped += dropped_.exchange(0);
  if (options_.on_result) guarded("delivering a result", [&] { options_.on_result(completion); });
}

std::unique_ptr<Executor::Pending> Pipeline::begin(SourceFrame frame, Completion& completion) const {
  completion.request = {
      .inputs = nullptr, .frame = std::move(frame.info), .timeout = options_.timeout, .cancel = options_.cancel};
  completion.ticket = std::move(frame.ticket);
  completion.started = std::chrono::steady_clock::now();
  if (!frame.inputs) {
    completion.response = std::move(frame.inputs).error();
    return nullptr;
  }
  completion.request.inputs = std::move(*frame.inputs);
  std::unique_ptr<Executor::Pending> pending;
  const auto start_request = [&] {
    auto started = options_.executor->start(completion.request);
    if (started)
      pending = std::move(*started);
    else
      completion.response = std::move(started).error();
  };
  if (!guarded("starting a request", start_request)) completion.response = out_of_resources();
  return pending;
}

void Pipeline::finish(std::unique_ptr<Executor::Pending> pending, Completion& completion) const {
  if (pending && !guarded("running a request", [&] { completion.response = pending->wait(); }))
    completion.response = out_of_resources();
  completion.finished = std::chrono::steady_clock::now();
  if (completion.response && completion.response->finished) completion.finished = *completion.response->finished;
  pending.reset();
  if (!completion.response && options_.on_failure && !is_dropped(completion)) options_.on_failure(completion.response.error());
}

std::optional<SteadyTime> Pipeline::start_frames(std::uint64_t count, std::vector<Started>& batch) {
  if (!guarded("taking a frame", [&] { batch.reserve(count); })) return std::chrono::steady_clock::now() + kSourceRetryDelay;
  std::optional<BatchScope> together;
  if (count > 1) together.emplace();
  while (true) {
    Source::Poll polled = poll(batch.empty());
    if (!polled.frame) return polled.again;
    Started& started = batch.emplace_back();
    started.pending = begin(std::move(*polled.frame), started.completion);
    if (batch.size() == count || !polled.again || *polled.again > std::chrono::steady_clock::now() || stop_.cancelled())
      return polled.again;
  }
}

bool Pipeline::step() {
  Lock lock(mutex_);
  is_posted_ = false;
  std::vector<Started> batch;
  std::optional<SteadyTime> again;
  if (!stop_.cancelled()) {
    const std::uint64_t count = is_brief_ ? std::max<std::uint64_t>(1, room()) : 1;
    is_polling_ = true;
    lock.unlock();
    again = start_frames(count, batch);
    lock.lock();
    is_polling_ = false;
  }
  due_ = again;
  const std::uint64_t position = std::exchange(started_, started_ + batch.size());
  in_flight_ += static_cast<std::uint32_t>(batch.size());
  advance(lock);
  if (batch.empty()) return false;
  for (Started& one : batch) finish(std::move(one.pending), one.completion);

  lock.lock();
  in_flight_ -= static_cast<std::uint32_t>(batch.size());
  is_brief_ = options_.may_batch && std::ranges::any_of(batch, is_brief, &Started::completion);
  for (std::size_t i = 0; i < batch.size(); ++i) results_.put(position + i, std::move(batch[i].completion));
  const bool delivers = position == delivered_ && !std::exchange(is_delivering_, true);
  // Taking the next frame here saves a thread switch, unless this thread is about to be busy with the sink.
  const bool goes_on = (!delivers || options_.deliver_on != nullptr) && may_poll() && due_ <= std::chrono::steady_clock::now();
  is_posted_ = is_posted_ || goes_on;
  advance(lock);
  if (delivers && (options_.deliver_on == nullptr || !options_.deliver_on->post([own = shared_from_this()] { own->deliver(); })))
    deliver();
  return goes_on;
}

void Pipeline::deliver() {
  Lock lock(mutex_);
  while (auto completion = results_.next()) {
    // Brief results that are waiting wake their sinks once. room() bounds their number.
    std::optional<BatchScope> together;
    if (is_brief_) together.emplace();
    std::uint64_t count = 0;
    for (; completion; ++count) {
      finished_ = std::max(finished_, completion->finished);
      completion->held = finished_ - completion->finished;
      lock.unlock();
      report(*completion);
      completion.reset();
      lock.lock();
      if (together) completion = results_.next();
    }
    if (together) {
      lock.unlock();
      together.reset();
      lock.lock();
    }
    delivered_ += count;
    advance(lock);
    lock.lock();
  }
  is_delivering_ = false;
}

Result<InferResponse> Pipeline::submit(SharedInputs inputs, FrameInfo frame) {
  Lock lock(mutex_);
  if (!due_) return Error{ErrorCode::kOverloaded, "the task is being moved, or has ended; retry"};
  if (in_flight_ >= options_.in_flight) {
    lock.unlock();
    if (options_.on_dropped) options_.on_dropped(1);
    return Error{ErrorCode::kOverloaded, fmt::format("{} requests of the task are already in flight; retry", options_.in_flight)};
  }
  frame.number = started_++;
  ++in_flight_;
  lock.unlock();
  Completion completion;
  finish(begin({std::move(inputs), std::move(frame)}, completion), completion);
  report(completion);
  lock.lock();
  --in_flight_;
  ++delivered_;
  advance(lock);
  return std::move(completion.response);
}

void Pipeline::stop() {
  stop_.cancel();
  Lock lock(mutex_);
  advance(lock);
}

void Pipeline::wait() {
  Lock lock(mutex_);
  ended_.wait(lock, [&] { return has_ended_; });
}

bool Pipeline::wait_for(Nanos timeout) {
  Lock lock(mutex_);
  return ended_.wait_for(lock, timeout, [&] { return has_ended_; });
}

PipelineEnd run_pipeline(PipelineOptions options, const std::function<Status(Completion&)>& sink, OnFailure on_failure) {
  PipelineEnd end;
  std::mutex mutex;  // guards `end` and `pipeline`
  std::shared_ptr<Pipeline> pipeline;
  const CancelToken interrupt = std::exchange(options.cancel, CancelToken());
  const CancelToken abort = options.cancel;
  // The first error is the cause; those after it are its consequences.
  const auto fail = [&](const Error& error) {
    std::unique_lock lock(mutex);
    if (!end.error) end.error = error;
    Pipeline* const running = pipeline.get();
    lock.unlock();
    if (running != nullptr) running->stop();
    abort.cancel();
  };
  bool is_over = false, skips = false;  // of the calling thread
  std::exception_ptr thrown;
  ThreadPool caller(0);
  options.deliver_on = &caller;
  options.on_end = [&] { caller.post([&] { is_over = true; }); };
  options.on_dropped = [&](std::uint64_t count) {
    const std::lock_guard lock(mutex);
    end.dropped += count;
  };
  options.on_failure = on_failure == OnFailure::kEnd ? std::function<void(const Error&)>(fail) : nullptr;
  options.on_result = [&](Completion& completion) {
    skips = skips || (!completion.response && (on_failure == OnFailure::kEnd || abort.cancelled()));
    if (skips) return;
    Status taken;
    try {
      taken = sink(completion);
    } catch (...) {
      // It belongs to the caller, once the threads have ended.
      thrown = std::current_exception();
      taken = out_of_resources();
    }
    skips = !taken;
    if (!taken) fail(taken.error());
  };
  {
    ThreadPool workers;
    ThreadPool& pool = options.is_sequential ? caller : workers;
    {
      const std::lock_guard lock(mutex);
      auto started = Pipeline::start(pool, std::move(options));
      if (!started) return {.error = std::move(started).error()};
      pipeline = std::move(*started);
    }
    const auto watch = interrupt.watch([&] { fail({ErrorCode::kCancelled, "interrupted"}); });
    caller.serve([&] { return is_over; });
  }
  if (thrown) std::rethrow_exception(thrown);
  return end;
}

}  // namespace tideline
