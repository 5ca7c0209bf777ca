// Goal: which requests are retried, and on which route. Method: executors that fail or hang on demand.
#include "runtime/adapt/switching_executor.h"

#include <future>

#include <gmock/gmock.h>

namespace tideline::adapt {
namespace {

using Behaviour = std::function<Result<InferResponse>(const InferRequest&)>;

class Scripted final : public BlockingExecutor {
 public:
  explicit Scripted(Behaviour behaviour) : behaviour_(std::move(behaviour)) {}

 private:
  Result<InferResponse> execute(const InferRequest& request) override { return behaviour_(request); }
  const Behaviour behaviour_;
};

std::shared_ptr<const Route> route(PlanId id, Behaviour behaviour) {
  return std::make_shared<Route>(Route{.id = id, .plan = id, .executor = std::make_shared<Scripted>(std::move(behaviour))});
}

Result<InferResponse> works(const InferRequest&) { return InferResponse(); }

Behaviour fails(ErrorCode code, const char* message = "it failed") {
  return [code, message](const InferRequest&) { return Error{code, message}; };
}

TEST(SwitchingExecutor, RetriesOnlyWhatTheRouteHasCaused) {
  for (const ErrorCode code : {ErrorCode::kDisconnected, ErrorCode::kNotFound, ErrorCode::kCancelled}) {
    SwitchingExecutor switching({});
    switching.set_routes({route(1, fails(code)), route(2, works)});
    EXPECT_EQ(switching.run({}).value().plan, 2U);
    EXPECT_EQ(switching.run({}).value().plan, 2U);
    EXPECT_EQ(switching.traffic().retries, 1U);
  }
  for (const ErrorCode code :
       {ErrorCode::kCorrupt, ErrorCode::kInvalidArgument, ErrorCode::kDeadlineExceeded, ErrorCode::kOverloaded}) {
    SwitchingExecutor switching({});
    switching.set_routes({route(1, fails(code)), route(2, works)});
    EXPECT_EQ(switching.run({}).error().code, code);
    EXPECT_EQ(switching.active(), 1U);
  }
}

TEST(SwitchingExecutor, RetriesWhatADrainingNodeRefuses) {
  SwitchingExecutor switching({});
  switching.set_routes({route(1, fails(ErrorCode::kOverloaded, "[node] this node is shutting down")), route(2, works)});
  EXPECT_EQ(switching.run({}).value().plan, 2U);
}

TEST(SwitchingExecutor, ATimeoutIsRetriedOnlyOnANewRoute) {
  SwitchingExecutor switching({.renews_timeout = true});
  switching.set_routes({route(1, fails(ErrorCode::kDeadlineExceeded))});
  EXPECT_FALSE(switching.run({}));
  const auto pending = switching.start({}).value();
  switching.set_routes({route(2, works)});
  EXPECT_EQ(pending->wait().value().plan, 2U);
}

TEST(SwitchingExecutor, TheBacklogOfAFailOverIsDueAfterOtherTasks) {
  constexpr std::chrono::hours kDeadline{1};
  SwitchingExecutor switching({.renews_timeout = true, .deadline = kDeadline});
  std::vector<bool> is_deferred;
  const auto gateway = route(2, [&](const InferRequest& request) {
    is_deferred.push_back(request.timeout > kDeadline);
    return InferResponse();
  });
  switching.set_routes({route(1, fails(ErrorCode::kDisconnected)), gateway});
  for (const int age : {3, 1, 0, 1})
    ASSERT_TRUE(switching.run({.frame = {.arrived = std::chrono::steady_clock::now() - age * kDeadline}, .timeout = kDeadline}));
  EXPECT_THAT(is_deferred, testing::ElementsAre(true, true, false, false));
}

TEST(SwitchingExecutor, VideoFailsButMovesTheNextRequest) {
  SwitchingExecutor switching({});
  switching.set_routes({route(1, fails(ErrorCode::kDisconnected)), route(2, works)});
  EXPECT_FALSE(switching.run({.frame = {.is_video = true}}));
  EXPECT_EQ(switching.active(), 2U);
}

TEST(SwitchingExecutor, AnAbortedRequestWaitsForTheNextRoute) {
  std::promise<void> has_begun, has_failed;
  SwitchingExecutor switching({.on_failure = [&](const Route&, const Error&) { has_failed.set_value(); }});
  const auto frozen = route(1, [&](const InferRequest& request) {
    has_begun.set_value();
    request.cancel.wait_for(std::chrono::minutes(1));
    return Error{ErrorCode::kCancelled, "interrupted"};
  });
  switching.set_routes({frozen});
  auto response = std::async(std::launch::async, [&] { return switching.run({.timeout = std::chrono::minutes(1)}); });
  has_begun.get_future().wait();
  frozen->abort.cancel();
  has_failed.get_future().wait();
  switching.set_routes({route(2, works)});
  EXPECT_EQ(response.get().value().plan, 2U);
  EXPECT_GT(switching.downtime(1), Millis(0));
}

TEST(SwitchingExecutor, WithoutARouteTheTimeoutNamesTheLastFailure) {
  SwitchingExecutor switching({});
  switching.set_routes({route(1, fails(ErrorCode::kDisconnected))});
  const auto response = switching.run({.timeout = std::chrono::milliseconds(20)});
  EXPECT_THAT(response.error().message, testing::EndsWith("before the request's timeout: it failed"));
}

// Route 1 crosses a link that is silent until heal(); route 2 is its standby.
class Hedging : public testing::Test {
 protected:
  void open(const Behaviour& standby, HedgePolicy policy = {}) {
    const auto remote = [this](const InferRequest& request) -> Result<InferResponse> {
      ++sent_;
      while (!healed_.wait_for(std::chrono::milliseconds(1)))
        if (request.cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
      // A result that comes too late still reads its inputs.
      if (request.inputs) EXPECT_EQ(request.inputs->at(0).spec.name, "x");
      return InferResponse();
    };
    // The hedge may be due before the first attempt's thread has run.
    const auto hedge = [this, standby](const InferRequest& request) {
      while (sent_ == 0 && !request.cancel.wait_for(std::chrono::milliseconds(1))) continue;
      return standby(request);
    };
    switching_ = std::make_unique<SwitchingExecutor>(SwitchingOptions{.hedging = policy});
    switching_->set_routes({route(1, remote), route(2, hedge)}, {{1, {{0}, Millis(1)}}, {2, {{}, Millis(200)}}});
  }
  PlanId winner(const InferRequest& request = {}) { return switching_->run(request).value().plan; }
  void heal() { healed_.cancel(); }

  CancelToken healed_;
  std::atomic<int> sent_ = 0;
  std::unique_ptr<SwitchingExecutor> switching_;
};

TEST_F(Hedging, ASilentRouteGetsOneRequestUntilItResponds) {
  open(
      [](const InferRequest& request) {
        EXPECT_EQ(request.spare_rank, 7);
        return InferResponse();
      },
      {.spare_rank = 7});
  {
    std::vector<Tensor> inputs(1);
    inputs[0].spec.name = "x";
    EXPECT_EQ(winner({.inputs = borrow_inputs(inputs)}), 2U);
  }
  for (int n = 0; n < 5; ++n) EXPECT_EQ(winner(), 2U);
  EXPECT_EQ(sent_, 1);
  EXPECT_EQ(switching_->traffic().hedges, 1U);
  heal();
  while (winner() != 1) {
  }
  EXPECT_EQ(switching_->traffic().retries, 0U);
}

TEST_F(Hedging, TheLoserIsCancelledAndIsNoFailure) {
  std::promise<void> cancelled;
  open([&](const InferRequest& request) {
    heal();
    if (request.cancel.wait_for(std::chrono::minutes(1))) cancelled.set_value();
    return Error{ErrorCode::kCancelled, "interrupted"};
  });
  EXPECT_EQ(winner(), 1U);
  cancelled.get_future().wait();
  switching_->end_trials();
  EXPECT_FALSE(switching_->has_lost_route());
}

TEST_F(Hedging, AFullStandbyFailsNoRequest) {
  open([&](const InferRequest&) {
    heal();
    return Error{ErrorCode::kOverloaded, "the queue is full"};
  });
  EXPECT_EQ(winner(), 1U);
}

TEST_F(Hedging, AStarvedHedgeOfARetiredExecutorBecomesAnOrdinaryRequest) {
  open([&](const InferRequest& request) -> Result<InferResponse> {
    if (request.spare_rank == 0) return InferResponse();
    switching_->retire();
    request.cancel.wait_for(std::chrono::minutes(1));
    return Error{ErrorCode::kCancelled, "interrupted"};
  });
  EXPECT_EQ(winner(), 2U);
  EXPECT_EQ(sent_, 1);
}

TEST_F(Hedging, NoiseAndVideoRunOnce) {
  for (const bool is_video : {false, true}) {
    healed_ = CancelToken();
    open(works, {.duplicates = is_video});
    auto first = std::async(std::launch::async, [&] { return winner({.frame = {.is_video = is_video}}); });
    EXPECT_EQ(first.wait_for(std::chrono::milliseconds(300)), std::future_status::timeout);
    heal();
    EXPECT_EQ(first.get(), 1U);
    EXPECT_EQ(switching_->traffic().hedges, 0U);
  }
}

TEST(SwitchingExecutor, WarmsAStandbyOnceAndWaitsForNothing) {
  std::atomic<int> runs = 0;
  SwitchingExecutor switching({.hedging = HedgePolicy(), .warms_standbys = true});
  const auto starved = [&](const InferRequest& request) {
    ++runs;
    EXPECT_GT(request.spare_rank, 0);
    EXPECT_TRUE(request.cancel.wait_for(std::chrono::minutes(1)));
    return Error{ErrorCode::kCancelled, "interrupted"};
  };
  switching.set_routes({route(1, works), route(2, starved)}, {{1, {{0}, std::chrono::minutes(1)}}});
  for (int n = 0; n < 3; ++n) EXPECT_EQ(switching.run({}).value().plan, 1U);
  switching.end_trials();
  EXPECT_EQ(runs, 1);
  EXPECT_EQ(switching.traffic().hedges, 0U);
}

TEST_F(Hedging, ACancelledRequestEndsAllItsAttempts) {
  const CancelToken caller;
  open([&](const InferRequest& request) {
    caller.cancel();
    request.cancel.wait_for(std::chrono::minutes(1));
    return Error{ErrorCode::kCancelled, "interrupted"};
  });
  EXPECT_EQ(switching_->run({.cancel = caller}).error().code, ErrorCode::kCancelled);
  switching_->end_trials();
  EXPECT_FALSE(switching_->has_lost_route());
}

}  // namespace
}  // namespace tideline::adapt
