// Pipeline: the request loop. It takes frames from a Source while fewer than `in_flight` requests are running, starts them on an
// Executor in their order, and delivers the results in that order. A request holds one thread of the pool; a pipeline that waits
// for the clock holds none. Thread-safe.
//
//   TIDELINE_TRY(const auto pipeline, Pipeline::start(pool, {.source = source, .executor = executor, .on_result = publish}));
//   pipeline->stop();
//   pipeline->wait();
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/platform/thread_pool.h"
#include "runtime/executors/executor.h"
#include "runtime/pipeline/source.h"
#include "runtime/pipeline/stream.h"

namespace tideline {

// A request and what became of it.
struct Completion {
  InferRequest request;  // without inputs if the source could not read them
  SteadyTime started = {};
  SteadyTime finished = {};
  Result<InferResponse> response = Error{};
  std::shared_ptr<FrameTicket> ticket = nullptr;
  Nanos held{0};  // after `finished`, until all earlier requests had finished too
  // From the frame's arrival until the result could be delivered.
  Millis latency() const { return finished + held - request.frame.arrived; }
  // Claims the ticket, if there is one, or returns the frame to its queue because a later attempt may succeed. True in that case:
  // the request is to be neither published nor counted.
  bool requeue() const;
};

struct PipelineOptions {
  std::shared_ptr<Source> source;  // null: frames come through submit()
  std::shared_ptr<Executor> executor;
  std::uint32_t in_flight = 1;                      // at most, and at most the executor's max_in_flight()
  Nanos timeout = limits::kRequestDeadlineDefault;  // of each request
  SteadyTime begin = {};                            // of the first poll
  CancelToken cancel = {};                          // ends the requests in flight
  // No request starts before the previous result is delivered, so that the sink's work does not disturb a measurement. Otherwise
  // a slow sink holds the source up only when some results are waiting for it.
  bool is_sequential = false;
  // The callbacks are called without a lock, and may be empty.
  std::function<void(Completion&)> on_result = {};  // one at a time, in the order of the frames
  // By the source, or by the executor (dropped_frame.h). Such a request has no on_result.
  std::function<void(std::uint64_t count)> on_dropped = {};
  std::function<void(const Error&)> on_failure = {};  // at once, without waiting for earlier results
  std::function<void()> on_end = {};                  // once, after the last result
  ThreadPool* deliver_on = nullptr;                   // runs on_result; null: the thread of a request does
  // Frames that are waiting share one thread and one write while requests are small and brief. REQUIRES: no request waits for
  // another.
  bool may_batch = false;
};

class Pipeline : public std::enable_shared_from_this<Pipeline> {
 public:
  // `pool` must outlive its requests. It runs while the caller keeps it; requests in flight keep it too. kOverloaded when no
  // thread can be started.
  static Result<std::shared_ptr<Pipeline>> start(ThreadPool& pool, PipelineOptions options);

  // Runs a frame whose sender waits for the result, on the calling thread. on_result is called for it at once, also concurrently.
  // kOverloaded after stop(), and beyond `in_flight`, where the frame counts as dropped. REQUIRES: no source.
  Result<InferResponse> submit(SharedInputs inputs, FrameInfo frame);
  // Takes no more frames. Requests in flight go on.
  void stop();
  bool is_stopped() const { return stop_.cancelled(); }
  // Until the source has ended or stop() was called, and every result is delivered.
  void wait();
  bool wait_for(Nanos timeout);

 private:
  using Lock = std::unique_lock<std::mutex>;
  Pipeline(ThreadPool& pool, PipelineOptions options);
  struct Started;
  // Starts up to `count` frames, and waits only for the first. Returns when to poll again.
  std::optional<SteadyTime> start_frames(std::uint64_t count, std::vector<Started>& batch);
  // Polls the source, and runs the frames that it has. True: the calling thread must do the next step too.
  bool step();
  // These three require mutex_.
  std::uint64_t room() const;
  bool may_poll() const;
  bool post_step();
  Source::Poll poll(bool may_block);
  // Posts the next step if there is capacity, and reports the end. Releases the lock.
  void advance(Lock& lock);
  std::unique_ptr<Executor::Pending> begin(SourceFrame frame, Completion& completion) const;
  void finish(std::unique_ptr<Executor::Pending> pending, Completion& completion) const;
  void report(Completion& completion);
  void deliver();

  ThreadPool& pool_;
  const PipelineOptions options_;
  const CancelToken stop_;
  std::atomic<std::uint64_t> dropped_ = 0;  // frames before and among the dropped requests since the last result
  std::mutex mutex_;
  // Guarded by mutex_:
  std::condition_variable ended_;
  std::optional<SteadyTime> due_;  // of the next poll; nothing: the source has ended
  InOrder<Completion> results_;
  SteadyTime finished_;  // the latest among the delivered results
  std::uint64_t started_ = 0;
  std::uint64_t delivered_ = 0;
  std::uint32_t in_flight_ = 0;
  bool is_brief_ = false;  // the last request was
  bool is_posted_ = false;
  bool is_polling_ = false;  // ... or starting the frame's request
  bool is_delivering_ = false;
  bool has_ended_ = false;
};

struct PipelineEnd {
  std::uint64_t dropped = 0;
  // Why it ended before its source did. The results before that were all given to the sink.
  std::optional<Error> error;
};

enum class OnFailure : std::uint8_t {
  kEnd,       // the first failed request ends the run, and cancels those in flight
  kContinue,  // the sink gets failed requests too
};

// Runs a pipeline to its end, with `sink` on the calling thread; a sequential one starts no thread. An error of the sink ends it,
// and so does options.cancel, with kCancelled. The callbacks of `options` are not used.
PipelineEnd run_pipeline(PipelineOptions options, const std::function<Status(Completion&)>& sink,
                         OnFailure on_failure = OnFailure::kEnd);

}  // namespace tideline
