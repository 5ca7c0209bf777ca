// RequestStream: Deployment::stream() with queues in place of its callbacks, so that no thread of the library enters Python.
// The caller bounds the queues by taking results. Thread-safe.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>
#include <vector>

#include "control/api/deployment.h"

namespace tideline::python {

class RequestStream {
 public:
  RequestStream(std::shared_ptr<const Deployment> deployment, std::uint32_t in_flight);
  ~RequestStream() { close(); }
  RequestStream(const RequestStream&) = delete;
  RequestStream& operator=(const RequestStream&) = delete;

  void put(std::vector<Tensor> inputs);
  // The next result or error, in the order of put(). Nothing if `timeout` passes.
  std::optional<Result<Deployment::Answer>> take(Millis timeout);
  // Cancels the requests in flight, and waits for their end.
  void close();

 private:
  void run(const Deployment& deployment, std::uint32_t in_flight);
  Result<std::vector<Tensor>> next_inputs();
  Status deliver(Result<Deployment::Answer> result);

  const CancelToken cancel_;
  std::mutex mutex_;
  // Guarded by mutex_:
  std::condition_variable_any changed_;
  std::deque<std::vector<Tensor>> inputs_;
  std::deque<Result<Deployment::Answer>> results_;
  std::optional<Error> end_;

  std::once_flag joined_;
  std::thread thread_;
};

}  // namespace tideline::python
