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

}  // namespace
}  // namespace tideline::adapt
