// SendPool: lets many sources send, each when a request of it is due, on as many threads as there are requests under way and one
// more. So a thousand cameras that send once a second take no more threads than one that is as busy as all of them.
//
// Thread-safe. Its destructor waits for what is under way.
//
//   TIDELINE_TRY(const auto stream, pool.start({.options = {.rate_per_s = 5}, .begin = now, .in_flight = 2, .send = send}));
//   pool.stop(*stream);
#pragma once

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>

#include "control/tasks/gate.h"
#include "core/base/result.h"
#include "runtime/pipeline/stream.h"

namespace tideline::fleet {

class SendPool {
 public:
  // What one source sends. The functions are called without a lock, `send` on several threads at once; they must not throw.
  struct Source {
    SourceOptions options;  // with a rate
    SteadyTime begin;       // of the source's clock
    std::uint32_t in_flight = 1;
    std::function<void(const StreamFrame& frame)> send;     // returns when the request has its answer
    std::function<void(std::uint64_t count)> dropped = {};  // requests, by the rule of `options`
    // Requests come by themselves through it: nothing is sent at the clock. stop() closes it, wait() waits for it.
    std::shared_ptr<Gate> gate = nullptr;
  };
  class Stream;

  SendPool() = default;
  ~SendPool();
  SendPool(const SendPool&) = delete;
  SendPool& operator=(const SendPool&) = delete;

  // kOverloaded when the system gives no thread to send with. Where it gives fewer than are needed, requests wait for one.
  Result<std::shared_ptr<Stream>> start(Source source);
  // Nothing more is sent; what is under way goes on.
  void stop(Stream& stream);
  // Until nothing more will come, and nothing is under way.
  void wait(const Stream& stream);
  std::size_t threads() const;

 private:
  using Due = std::multimap<SteadyTime, std::shared_ptr<Stream>>;
  bool add_thread();
  void join_ended(std::unique_lock<std::mutex>& lock);
  void work(std::list<std::thread>::iterator self);
  // Sends the next request of a stream, if there is one by now.
  void send_next(std::unique_lock<std::mutex>& lock, const std::shared_ptr<Stream>& stream);
  // Looks at the stream again then; nothing: it has ended.
  void plan(const std::shared_ptr<Stream>& stream, std::optional<SteadyTime> at);

  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::condition_variable clock_;  // the thread that waits for the next request
  std::condition_variable free_;   // those that have nothing to do
  std::condition_variable over_;
  Due due_;
  std::list<std::thread> threads_;
  std::list<std::thread> ended_;  // to be joined
  std::size_t idle_ = 0;
  bool has_clock_ = false;
  bool stop_ = false;
};

}  // namespace tideline::fleet
