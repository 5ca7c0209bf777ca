#include "request_stream.h"

#include <utility>

#include "core/base/guard.h"

namespace tideline::python {

RequestStream::RequestStream(std::shared_ptr<const Deployment> deployment, std::uint32_t in_flight)
    : thread_([this, kept = std::move(deployment), in_flight] { run(*kept, in_flight); }) {}

void RequestStream::run(const Deployment& deployment, std::uint32_t in_flight) {
  const auto source = [&](std::uint64_t) { return next_inputs(); };
  const auto sink = [&](std::uint64_t, Deployment::Answer result) { return deliver(std::move(result)); };
  const auto on_error = [&](std::uint64_t, const Error& error) { return deliver(error); };
  Error end{ErrorCode::kOverloaded, "out of memory or threads"};
  guarded("running a stream", [&] {
    const auto ended = deployment.stream({.in_flight = in_flight, .on_error = on_error}, source, sink, cancel_);
    end = ended ? Error{ErrorCode::kCancelled, "closed"} : ended.error();
  });
  const std::lock_guard lock(mutex_);
  end_ = std::move(end);
  changed_.notify_all();
}

Result<std::vector<Tensor>> RequestStream::next_inputs() {
  std::unique_lock lock(mutex_);
  if (!changed_.wait(lock, cancel_.source().get_token(), [&] { return !inputs_.empty(); }))
    return Error{ErrorCode::kCancelled, "closed"};
  std::vector<Tensor> inputs = std::move(inputs_.front());
  inputs_.pop_front();
  return inputs;
}

Status RequestStream::deliver(Result<Deployment::Answer> result) {
  const std::lock_guard lock(mutex_);
  results_.push_back(std::move(result));
  changed_.notify_all();
  return {};
}

void RequestStream::put(std::vector<Tensor> inputs) {
  const std::lock_guard lock(mutex_);
  inputs_.push_back(std::move(inputs));
  changed_.notify_all();
}

std::optional<Result<Deployment::Answer>> RequestStream::take(Millis timeout) {
  std::unique_lock lock(mutex_);
  if (!changed_.wait_for(lock, timeout, [&] { return !results_.empty() || end_; })) return std::nullopt;
  if (results_.empty()) return *end_;
  Result<Deployment::Answer> result = std::move(results_.front());
  results_.pop_front();
  return result;
}

void RequestStream::close() {
  cancel_.cancel();
  std::call_once(joined_, [&] { thread_.join(); });
}

}  // namespace tideline::python
