// Goal: every frame is sent once, when it is due, with no more in flight than allowed, and results come in order; threads grow
// with requests and not with sources. Method: executors that wait for each other; counted, never timed.
#include "runtime/pipeline/pipeline.h"

#include <atomic>
#include <future>
#include <thread>

#include <gtest/gtest.h>

#include "core/base/dropped_frame.h"
#include "core/platform/batch_scope.h"
#include "core/platform/no_threads.h"
#include "runtime/pipeline/executor_fixture.h"

namespace tideline {
namespace {

SteadyTime time_now() { return std::chrono::steady_clock::now(); }

std::shared_ptr<Source> clock_source(const SourceOptions& options, SteadyTime begin = time_now()) {
  return std::make_shared<ClockSource>(options, begin, [](std::uint64_t) -> Result<SharedInputs> { return share_inputs({}); });
}

std::shared_ptr<Executor> executor_of(FunctionExecutor::Run run) { return std::make_shared<FunctionExecutor>(std::move(run)); }

Result<InferResponse> succeed(const InferRequest& /*request*/) { return InferResponse(); }
Status ignore_result(Completion& /*done*/) { return {}; }
ErrorCode code_of(const PipelineEnd& end) { return end.error.value_or(Error{ErrorCode::kCorrupt, "none"}).code; }

TEST(Pipeline, EveryFrameIsSentOnceAndNoneEarly) {
  std::vector<std::vector<std::uint64_t>> numbers(50);
  std::vector<std::shared_ptr<Pipeline>> pipelines;
  ThreadPool pool;
  for (auto& delivered : numbers) {
    const auto on_result = [&delivered](Completion& done) {
      EXPECT_GE(done.started, done.request.frame.arrived);
      delivered.push_back(done.request.frame.number);
    };
    const auto source = clock_source({.rate_per_s = 100, .frames = 20}, time_now() + std::chrono::milliseconds(pipelines.size()));
    pipelines.push_back(
        Pipeline::start(pool, {.source = source, .executor = executor_of(succeed), .in_flight = 4, .on_result = on_result})
            .value());
  }
  for (const auto& pipeline : pipelines) pipeline->wait();
  for (const auto& delivered : numbers) {
    ASSERT_EQ(delivered.size(), 20U);
    for (std::uint64_t i = 0; i < delivered.size(); ++i) EXPECT_EQ(delivered[i], i);
  }
}

TEST(Pipeline, ResultsComeInOrderOnTheCallingThread) {
  // Of each pair of frames the second finishes first.
  std::mutex mutex;
  std::condition_variable changed;
  std::uint64_t odd_done = 0;
  const auto executor = executor_of([&](const InferRequest& request) -> Result<InferResponse> {
    std::unique_lock lock(mutex);
    if (request.frame.number % 2 == 1) ++odd_done;
    changed.notify_all();
    if (request.frame.number % 2 == 0) changed.wait(lock, [&] { return odd_done > request.frame.number / 2; });
    return InferResponse();
  });
  std::uint64_t next = 0;
  const std::thread::id caller = std::this_thread::get_id();
  const auto sink = [&](Completion& done) {
    EXPECT_EQ(done.request.frame.number, next++);
    EXPECT_EQ(std::this_thread::get_id(), caller);
    return Status();
  };
  EXPECT_FALSE(run_pipeline({.source = clock_source({.frames = 40}), .executor = executor, .in_flight = 4}, sink).error);
  EXPECT_EQ(next, 40U);
}

TEST(Pipeline, LatencyIncludesTheWaitForEarlierResults) {
  const SteadyTime slowest = time_now() + std::chrono::hours(1);
  const auto executor = executor_of([&](const InferRequest& request) -> Result<InferResponse> {
    InferResponse response;
    if (request.frame.number == 1) response.finished = slowest;
    return response;
  });
  std::vector<bool> has_waited;
  const auto sink = [&](Completion& done) {
    has_waited.push_back(done.latency() == Millis(slowest - done.request.frame.arrived));
    return Status();
  };
  EXPECT_FALSE(run_pipeline({.source = clock_source({.frames = 3}), .executor = executor, .in_flight = 3}, sink).error);
  EXPECT_EQ(has_waited, (std::vector{false, true, true}));
}

TEST(Pipeline, FramesThatTheExecutorDropsAreCountedAndLaterOnesGoOn) {
  const auto executor = executor_of([](const InferRequest& request) -> Result<InferResponse> {
    if (request.frame.number < 2) return dropped_frame_error();
    return InferResponse();
  });
  using Delivered = std::vector<std::pair<std::uint64_t, std::uint64_t>>;
  Delivered delivered;
  const auto sink = [&](Completion& done) {
    delivered.emplace_back(done.request.frame.number, done.request.frame.dropped);
    return Status();
  };
  const PipelineEnd end = run_pipeline({.source = clock_source({.frames = 4}), .executor = executor, .in_flight = 2}, sink);
  EXPECT_FALSE(end.error);
  EXPECT_EQ(end.dropped, 2U);
  EXPECT_EQ(delivered, (Delivered{{2, 2}, {3, 0}}));
}

TEST(Pipeline, WaitingResultsWakeTheirSinkTogether) {
  struct Backlog final : Source {
    Poll poll(const CancelToken& stop) override { return frames->poll(stop); }
    Poll poll_waiting(const CancelToken& stop) override { return poll(stop); }
    std::shared_ptr<Source> frames = clock_source({.frames = 200});
  };
  const auto brief = executor_of([](const InferRequest&) -> Result<InferResponse> {
    InferResponse response;
    response.stages.emplace_back();
    return response;
  });
  std::uint64_t queued = 0;
  const auto woken_at = std::make_shared<std::vector<std::uint64_t>>();
  const auto on_result = [&](Completion& done) {
    EXPECT_EQ(done.request.frame.number, queued++);
    EXPECT_TRUE(BatchScope::defer(std::weak_ptr(woken_at), [&](auto& counts) { counts.push_back(queued); }));
  };
  ThreadPool pool;
  const PipelineOptions options{
      .source = std::make_shared<Backlog>(), .executor = brief, .in_flight = 8, .on_result = on_result, .may_batch = true};
  Pipeline::start(pool, options).value()->wait();
  EXPECT_LT(woken_at->size(), 200U);
  EXPECT_EQ(woken_at->back(), 200U);
}

TEST(Pipeline, SeveralAreInFlightAndNotMore) {
  std::mutex mutex;
  std::condition_variable changed;
  int running = 0, most = 0;
  const auto executor = executor_of([&](const InferRequest& request) -> Result<InferResponse> {
    std::unique_lock lock(mutex);
    most = std::max(most, ++running);
    changed.notify_all();
    // The first ones wait for each other: with fewer in flight this would never end.
    if (request.frame.number < 3) changed.wait(lock, [&] { return most == 3; });
    --running;
    return InferResponse();
  });
  EXPECT_FALSE(run_pipeline({.source = clock_source({.frames = 30}), .executor = executor, .in_flight = 3}, ignore_result).error);
  EXPECT_EQ(most, 3);
}

TEST(Pipeline, ASequentialRunNeedsNoThreadAndWaitsForTheSink) {
  const NoThreads none;
  std::uint64_t delivered = 0;
  const auto executor = executor_of([&](const InferRequest& request) -> Result<InferResponse> {
    EXPECT_EQ(request.frame.number, delivered);
    return InferResponse();
  });
  const auto sink = [&](Completion&) {
    ++delivered;
    return Status();
  };
  EXPECT_FALSE(run_pipeline({.source = clock_source({.frames = 5}), .executor = executor, .is_sequential = true}, sink).error);
  EXPECT_EQ(delivered, 5U);
}

TEST(Pipeline, DroppedFramesAreCounted) {
  const auto executor = executor_of([](const InferRequest&) -> Result<InferResponse> {
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
    return InferResponse();
  });
  std::uint64_t sent = 0;
  const auto source = clock_source({.rate_per_s = 1000, .drop = DropRule::kOldest, .frames = 100});
  const PipelineEnd end = run_pipeline({.source = source, .executor = executor}, [&](Completion&) {
    ++sent;
    return Status();
  });
  EXPECT_EQ(sent + end.dropped, 100U);
  EXPECT_GT(end.dropped, 0U);
}

TEST(Pipeline, ManyIdleSourcesTakeFewThreads) {
  std::atomic<int> sent{0};
  std::vector<std::shared_ptr<Pipeline>> pipelines;
  ThreadPool pool;
  for (int n = 0; n < 1000; ++n) {
    const SteadyTime begin = time_now() + std::chrono::milliseconds(n / 2);
    pipelines.push_back(Pipeline::start(pool, {.source = clock_source({.rate_per_s = 1.0 / 3600, .frames = 2}, begin),
                                               .executor = executor_of(succeed),
                                               .in_flight = 2,
                                               .begin = begin,
                                               .on_result = [&](Completion&) { ++sent; }})
                            .value());
  }
  while (sent < 1000) std::this_thread::sleep_for(std::chrono::milliseconds(1));
  // Those that a burst has needed end when they are idle.
  const SteadyTime limit = time_now() + std::chrono::seconds(60);
  while (pool.threads() >= 50 && time_now() < limit) std::this_thread::sleep_for(std::chrono::milliseconds(10));
  EXPECT_LT(pool.threads(), 50U);
  for (const auto& pipeline : pipelines) pipeline->stop();
  for (const auto& pipeline : pipelines) pipeline->wait();
}

TEST(Pipeline, TheFirstErrorEndsTheRunAndWhatIsInFlight) {
  const auto executor = executor_of([](const InferRequest& request) -> Result<InferResponse> {
    if (request.frame.number < 5) return InferResponse();
    if (request.frame.number == 5) return Error{ErrorCode::kDisconnected, "the node is gone"};
    (void)request.cancel.wait_for(std::chrono::hours(1));
    return Error{ErrorCode::kCancelled, "cancelled"};
  });
  std::vector<std::uint64_t> numbers;
  const PipelineEnd end =
      run_pipeline({.source = clock_source({.frames = 1000}), .executor = executor, .in_flight = 4}, [&](Completion& done) {
        numbers.push_back(done.request.frame.number);
        return Status();
      });
  EXPECT_EQ(code_of(end), ErrorCode::kDisconnected);
  EXPECT_EQ(numbers, (std::vector<std::uint64_t>{0, 1, 2, 3, 4}));
}

TEST(Pipeline, ARunMayContinueAfterAFrameThatCannotBeRead) {
  const auto source = std::make_shared<ClockSource>(SourceOptions{.frames = 4}, time_now(), [](std::uint64_t number) {
    return number == 1 ? Result<SharedInputs>(Error{ErrorCode::kCorrupt, "damaged"}) : share_inputs({});
  });
  std::vector<bool> succeeded;
  const auto sink = [&](Completion& done) {
    succeeded.push_back(static_cast<bool>(done.response));
    return Status();
  };
  EXPECT_FALSE(
      run_pipeline({.source = source, .executor = executor_of(succeed), .in_flight = 2}, sink, OnFailure::kContinue).error);
  EXPECT_EQ(succeeded, (std::vector{true, false, true, true}));
}

TEST(Pipeline, ASinkThatFailsEndsTheRun) {
  const auto sink = [](Completion& done) {
    return done.request.frame.number == 7 ? Status(Error{ErrorCode::kOverloaded, "the disk is full"}) : Status();
  };
  EXPECT_EQ(code_of(run_pipeline({.source = clock_source({}), .executor = executor_of(succeed), .in_flight = 2}, sink)),
            ErrorCode::kOverloaded);
}

TEST(Pipeline, CancellationEndsAnEndlessRun) {
  const CancelToken cancel;
  std::size_t results = 0;
  const auto sink = [&](Completion&) {
    if (++results == 10) cancel.cancel();
    return Status();
  };
  const PipelineEnd end = run_pipeline(
      {.source = clock_source({.rate_per_s = 1e5}), .executor = executor_of(succeed), .in_flight = 3, .cancel = cancel}, sink);
  EXPECT_EQ(code_of(end), ErrorCode::kCancelled);
  EXPECT_GE(results, 10U);
}

TEST(Pipeline, WithoutThreadsOrMemoryARunEndsWithAnError) {
  const auto run = [](FunctionExecutor::Run execute) {
    return run_pipeline({.source = clock_source({.frames = 5}), .executor = executor_of(std::move(execute)), .in_flight = 3},
                        ignore_result);
  };
  {
    const NoThreads none;
    EXPECT_EQ(code_of(run(succeed)), ErrorCode::kOverloaded);
  }
  EXPECT_FALSE(run(succeed).error);
  EXPECT_EQ(code_of(run([](const InferRequest&) -> Result<InferResponse> { throw std::bad_alloc(); })), ErrorCode::kOverloaded);
}

TEST(Pipeline, SubmittedFramesAreBoundedAndAwaited) {
  std::promise<void> entered, released;
  std::atomic<int> delivered{0}, dropped{0};
  ThreadPool pool;
  const auto executor = executor_of([&](const InferRequest&) -> Result<InferResponse> {
    entered.set_value();
    released.get_future().wait();
    return InferResponse();
  });
  const auto pipeline = Pipeline::start(pool, {.source = nullptr,
                                               .executor = executor,
                                               .on_result = [&](Completion&) { ++delivered; },
                                               .on_dropped = [&](std::uint64_t) { ++dropped; }})
                            .value();
  std::thread sender([&] { EXPECT_TRUE(pipeline->submit(share_inputs({}), {})); });
  entered.get_future().wait();
  EXPECT_EQ(pipeline->submit(share_inputs({}), {}).error().code, ErrorCode::kOverloaded);
  pipeline->stop();
  EXPECT_FALSE(pipeline->wait_for(std::chrono::milliseconds(1))) << "a request is in flight";
  released.set_value();
  pipeline->wait();
  EXPECT_EQ(delivered, 1);
  sender.join();
  EXPECT_FALSE(pipeline->submit(share_inputs({}), {}));
  EXPECT_EQ(dropped, 1);
  EXPECT_EQ(pool.threads(), 0U);
}

}  // namespace
}  // namespace tideline
