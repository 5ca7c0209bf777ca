// Goal: which requests are retried, and on which route. Method: executors that fail or hang on demand.
#include "runtime/dispatch/dispatch_executor.h"
#include "core/base/refusals.h"

#include <array>
#include <atomic>
#include <future>

#include <gmock/gmock.h>

#include "core/base/dropped_frame.h"
#include "runtime/dispatch/lowered_quantiser.h"

namespace tideline::dispatch {
namespace {

using Behaviour = std::function<Result<InferResponse>(const InferRequest&)>;

class Scripted final : public BlockingExecutor {
 public:
  explicit Scripted(Behaviour behaviour) : behaviour_(std::move(behaviour)) {}

 private:
  Result<InferResponse> execute(const InferRequest& request) override { return behaviour_(request); }
  const Behaviour behaviour_;
};

DispatchHub& hub() {
  static DispatchHub shared;
  return shared;
}

Route route(std::uint32_t id, Behaviour behaviour, RouteTerms terms = {}) {
  return {.id = id, .plan = id, .executor = std::make_shared<Scripted>(std::move(behaviour)), .terms = std::move(terms)};
}

Route standby(std::uint32_t id, Behaviour behaviour) {
  return route(id, std::move(behaviour), {.latency = Millis(200), .share = 0});
}

// So that a slow host causes no hedge.
const Contract kOnce{.may_duplicate = false};

Result<InferResponse> works(const InferRequest&) { return InferResponse(); }

Behaviour fails(ErrorCode code) {
  return [code](const InferRequest&) { return Error{code, "it failed"}; };
}

TEST(LoweredQuantiser, CountsFromTheSteeredOneUnlessChecksWantFineVideo) {
  EXPECT_EQ(at_level(0, 30), 30);
  EXPECT_EQ(at_level(38, 30), 44);
  EXPECT_EQ(at_level(42, 51), 51);
  EXPECT_EQ(at_level(20, 30), 20);
  EXPECT_EQ(at_level(18, 30, 28), 34);
  EXPECT_EQ(at_level(18, 0, 28), 28);
  EXPECT_EQ(at_level(16, 30, 22), 22);
  EXPECT_EQ(at_level(0, 0, 28), 0);
}

TEST(DispatchExecutor, VideoLeavesItsCautiousStartOnlyOnACongestedLink) {
  DispatchHub own_hub;
  DispatchExecutor dispatching(own_hub, {});
  std::vector<int> quantisers;
  const auto note = [&](const InferRequest& request) {
    quantisers.push_back(request.quantiser);
    return InferResponse();
  };
  Contract contract = kOnce;
  // Without an income it pays for no level.
  contract.video["video"] = {.lower = {{.quantiser = 30, .extra_loss = 1}}};
  dispatching.offer(contract,
                    {route(1, note, {.latency = Millis(60'000), .link = "up", .link_time = Millis(600'000), .option = "video"})});
  const InferRequest frame{.quantiser = 18, .congested_quantiser = 28};
  auto first = dispatching.start(frame), second = dispatching.start(frame);
  EXPECT_TRUE(first.value()->wait());
  EXPECT_TRUE(second.value()->wait());
  EXPECT_THAT(quantisers, testing::ElementsAre(18, 28));
}

TEST(DispatchExecutor, RetriesOnlyWhatTheRouteHasCaused) {
  for (const ErrorCode code : {ErrorCode::kDisconnected, ErrorCode::kNotFound, ErrorCode::kCancelled}) {
    DispatchExecutor dispatching(hub(), {});
    dispatching.offer(kOnce, {route(1, fails(code)), standby(2, works)});
    EXPECT_EQ(dispatching.run({}).value().plan, 2U);
    EXPECT_EQ(dispatching.run({}).value().plan, 2U);
    EXPECT_EQ(dispatching.traffic().retries, 1U);
  }
  for (const ErrorCode code :
       {ErrorCode::kCorrupt, ErrorCode::kInvalidArgument, ErrorCode::kDeadlineExceeded, ErrorCode::kOverloaded}) {
    DispatchExecutor dispatching(hub(), {});
    dispatching.offer(kOnce, {route(1, fails(code)), standby(2, works)});
    EXPECT_EQ(dispatching.run({}).error().code, code);
    EXPECT_EQ(dispatching.active(), 1U);
  }
}

// Its server is always full, and it has one deeper cut, which fits any rate.
Route full_route(decltype(Route::install_cut) install) {
  const auto waits = [](const InferRequest&) {
    InferResponse response;
    response.stages = {{.node = "server", .queue = Millis(50), .compute = Millis(10), .load = 1}};
    return response;
  };
  const RouteCuts cuts{
      .server = "server", .planned = {.server_time = Millis(10)}, .others = {{.blocks = 5, .server_time = Millis(8)}}};
  Route full = route(1, waits, {.cuts = cuts});
  full.install_cut = std::move(install);
  return full;
}

TEST(DispatchExecutor, ACutThatFailsCostsNoRequestAndNoRoute) {
  for (const ErrorCode code : {ErrorCode::kDisconnected, ErrorCode::kOverloaded, ErrorCode::kInvalidArgument}) {
    std::atomic<int> failures = 0;
    DispatchExecutor dispatching(hub(), {});
    dispatching.offer(kOnce, {full_route([&](const CutTerms&, Route& copy, const CancelToken&) {
                        copy.executor = std::make_shared<Scripted>([&](const InferRequest& request) {
                          ++failures;
                          return fails(code)(request);
                        });
                        return Status();
                      })});
    while (failures == 0) ASSERT_TRUE(dispatching.run({}));
    EXPECT_FALSE(dispatching.has_failed(1));
  }
}

TEST(DispatchExecutor, NoRequestWaitsForACutWhoseInstallationEndsWithItsRoute) {
  std::atomic<bool> has_begun = false;
  std::promise<void> cancelled;
  const std::shared_future<void> ended = cancelled.get_future();
  DispatchExecutor dispatching(hub(), {});
  dispatching.offer(kOnce, {full_route([&, ended](const CutTerms&, Route&, const CancelToken& cancel) -> Status {
                      const auto watch = cancel.watch([&] { cancelled.set_value(); });
                      has_begun = true;
                      ended.wait();
                      return Error{ErrorCode::kCancelled, "interrupted"};
                    })});
  while (!has_begun) ASSERT_TRUE(dispatching.run({}));
  EXPECT_TRUE(dispatching.run({}));
  dispatching.offer(kOnce, {route(2, works)});
  EXPECT_EQ(ended.wait_for(std::chrono::minutes(1)), std::future_status::ready);
}

TEST(DispatchExecutor, LiveFramesBeyondTheGuaranteeAreSpareWorkForTheNodes) {
  std::vector<std::uint16_t> ranks;
  const auto note_rank = [&](const InferRequest& request) {
    ranks.push_back(request.spare_rank);
    return InferResponse();
  };
  DispatchExecutor dispatching(hub(), {});
  // Its burst is two frames.
  dispatching.offer({.priority = 7, .guaranteed_hz = 1e-6, .deadline = std::chrono::hours(1), .may_drop = true},
                    {route(1, note_rank)});
  for (int n = 0; n < 3; ++n) ASSERT_TRUE(dispatching.run({}));
  EXPECT_THAT(ranks, testing::ElementsAre(0, 0, spare_rank_of(7)));
}

TEST(DispatchExecutor, ALiveFrameWithAmpleTimeAsksForOneCore) {
  using namespace std::chrono_literals;
  const auto cores_of = [](bool is_live, const RouteTerms& terms, Nanos age = 0s) {
    CoreUse seen = CoreUse::kIdle;
    const auto note = [&](const InferRequest& request) {
      seen = request.urgency.cores;
      return InferResponse();
    };
    DispatchExecutor dispatching(hub(), {});
    dispatching.offer({.guaranteed_hz = 1, .deadline = 1000s, .may_drop = is_live}, {route(1, note, terms)});
    EXPECT_TRUE(dispatching.run({.inputs = {}, .frame = {.arrived = std::chrono::steady_clock::now() - age}}));
    return seen;
  };
  EXPECT_EQ(cores_of(true, {.latency = 150s}), CoreUse::kOne);
  EXPECT_EQ(cores_of(true, {.latency = 150s}, 300s), CoreUse::kIdle);
  EXPECT_EQ(cores_of(true, {.latency = 250s}), CoreUse::kIdle);
  EXPECT_EQ(cores_of(false, {.latency = 150s}), CoreUse::kIdle);
  EXPECT_EQ(cores_of(true, {.latency = 150s, .cores = CoreUse::kAll}), CoreUse::kAll);
}

TEST(DispatchExecutor, NodesLearnTheDeadlineAndMayDropOnlyLiveFrames) {
  using namespace std::chrono_literals;
  wire::Urgency seen;
  const auto note = [&](const InferRequest& request) {
    seen = request.urgency;
    return InferResponse();
  };
  DispatchExecutor dispatching(hub(), {});
  for (const bool may_drop : {true, false})
    for (const std::uint64_t window : {0U, 1U}) {
      dispatching.offer({.priority = 7, .guaranteed_hz = 1, .deadline = 100s, .may_drop = may_drop, .fleet = 9},
                        {route(1, note)});
      ASSERT_TRUE(dispatching.run({.inputs = {}, .frame = {.sequence = window}, .timeout = 105s}));
      EXPECT_EQ(seen, (wire::Urgency{true, may_drop && window == 0, true, 5000, 0, 7, 9}));
    }
  dispatching.offer({.guaranteed_hz = 1, .deadline = 100s, .may_drop = true, .keeps_late_results = true}, {route(1, note)});
  ASSERT_TRUE(dispatching.run({.inputs = {}, .timeout = 105s}));
  EXPECT_TRUE(seen.has_deadline && !seen.may_drop);
}

TEST(DispatchExecutor, ARequestThatAFullEngineShedsQueuesAgainUnlessACallerWaits) {
  for (const bool outlasts : {true, false}) {
    int attempts = 0;
    const auto sheds_often = [&](const InferRequest&) -> Result<InferResponse> {
      if (++attempts > 20) return InferResponse();
      return Error{ErrorCode::kDeadlineExceeded, "full", ErrorReason::kShed};
    };
    DispatchExecutor dispatching(hub(), {.outlasts_overload = outlasts});
    dispatching.offer({.guaranteed_hz = 1, .deadline = std::chrono::minutes(1)}, {route(1, sheds_often)});
    EXPECT_EQ(dispatching.run({}).has_value(), outlasts);
    EXPECT_EQ(attempts, outlasts ? 21 : 1);
  }
}

TEST(DispatchExecutor, AGatewayThatIsSlowerThanTheTimeoutGetsMoreTimeUnlessACallerWaits) {
  using namespace std::chrono_literals;
  for (const bool outlasts : {true, false}) {
    std::vector<Nanos> timeouts;
    const auto takes_five_minutes = [&](const InferRequest& request) -> Result<InferResponse> {
      timeouts.push_back(request.timeout);
      if (request.timeout < 5min) return Error{ErrorCode::kDeadlineExceeded, "the deadline passed in the engine"};
      return InferResponse();
    };
    DispatchExecutor dispatching(hub(), {.renews_timeout = true, .outlasts_overload = outlasts});
    dispatching.offer({}, {route(1, takes_five_minutes)});
    EXPECT_EQ(dispatching.run({.timeout = 2min}).has_value(), outlasts);
    EXPECT_EQ(timeouts, (outlasts ? std::vector<Nanos>{2min, 4min, 8min} : std::vector<Nanos>{2min}));
  }
}

TEST(DispatchExecutor, ShedRequestsQueueAgainOneAtATime) {
  std::array<std::atomic<int>, 2> attempts{};
  std::promise<void> has_older_queued_again, has_newer_started;
  const auto sheds_often = [&](const InferRequest& request) -> Result<InferResponse> {
    const bool is_older = request.frame.number == 0;
    const int attempt = ++attempts.at(request.frame.number);
    if (is_older && attempt == 2) {
      has_older_queued_again.set_value();
      has_newer_started.get_future().wait();
    }
    if (!is_older && attempt == 1) has_newer_started.set_value();
    if (!is_older && attempt > 1) {
      EXPECT_EQ(attempts[0], 21);
    }
    if (attempt > 20) return InferResponse();
    return Error{ErrorCode::kDeadlineExceeded, "full", ErrorReason::kShed};
  };
  DispatchExecutor dispatching(hub(), {.renews_timeout = true, .outlasts_overload = true});
  dispatching.offer({.guaranteed_hz = 1000, .deadline = std::chrono::minutes(1)}, {route(1, sheds_often, {.workers = 2})});
  auto older = std::async(std::launch::async, [&] { return dispatching.run({.frame = {.number = 0}}); });
  has_older_queued_again.get_future().wait();
  EXPECT_TRUE(dispatching.run({.frame = {.number = 1}}));
  EXPECT_TRUE(older.get());
  EXPECT_EQ(dispatching.traffic().retries, 40U);
}

TEST(DispatchExecutor, AFrameThatANodeDropsFailsNoRoute) {
  const Contract contract{.guaranteed_hz = 1, .deadline = std::chrono::hours(1), .may_drop = true};
  const Route drops = route(1, [](const InferRequest&) { return dropped_frame_error(); });
  int shortfalls = 0;
  DispatchExecutor dispatching(hub(), {.on_shortfall = [&] { ++shortfalls; }});
  dispatching.offer(contract, {drops});
  EXPECT_TRUE(is_dropped_frame(dispatching.run({}).error()));
  dispatching.offer(contract, {drops, standby(2, works)});
  EXPECT_EQ(dispatching.run({}).value().plan, 2U);
  EXPECT_EQ(shortfalls, 1);
  EXPECT_EQ(dispatching.active(), 1U);
  EXPECT_EQ(dispatching.traffic().retries, 0U);
}

TEST(DispatchExecutor, NothingOnAStandbyLinkYieldsToReservedLocalRuns) {
  const auto stuck = [](const InferRequest& request) {
    request.cancel.wait_for(std::chrono::minutes(1));
    return Error{ErrorCode::kCancelled, "interrupted"};
  };
  for (const double guaranteed_hz : {0, 1}) {
    const auto expects_rank = [&](const InferRequest& request) {
      EXPECT_EQ(request.spare_rank, guaranteed_hz > 0 ? 0 : spare_rank_of(7));
      return InferResponse();
    };
    DispatchHub own;
    DispatchExecutor dispatching(own, {.warms_standbys = true});
    dispatching.offer({.priority = 7, .guaranteed_hz = guaranteed_hz},
                      {route(1, stuck, {.latency = Millis(1), .engine = "gateway", .engine_time = Millis(1)}),
                       route(2, expects_rank, {.latency = Millis(1), .link = "up", .share = 0})});
    // More than the burst of the guarantee.
    for (int n = 0; n < 5; ++n) EXPECT_EQ(dispatching.run({}).value().plan, 2U);
  }
}

TEST(DispatchExecutor, ADisabledOptionGetsNoRequestUntilItReturns) {
  DispatchExecutor dispatching(hub(), {});
  const auto expects_quantiser = [](const InferRequest& request) {
    EXPECT_EQ(request.quantiser, 30);
    return InferResponse();
  };
  dispatching.offer(kOnce, {route(1, expects_quantiser, {.option = "h264:qp24"}), standby(2, works)});
  dispatching.disable({"h264:qp24"});
  EXPECT_EQ(dispatching.run({}).value().plan, 2U);
  dispatching.disable({});
  EXPECT_EQ(dispatching.run({.quantiser = 30}).value().plan, 1U);
}

TEST(DispatchExecutor, RetriesWhatADrainingNodeRefuses) {
  DispatchExecutor dispatching(hub(), {});
  dispatching.offer(kOnce, {route(1, [](const InferRequest&) { return draining_error(); }), standby(2, works)});
  EXPECT_EQ(dispatching.run({}).value().plan, 2U);
}

TEST(DispatchExecutor, ATimeoutIsRetriedOnlyOnANewRoute) {
  DispatchExecutor dispatching(hub(), {.renews_timeout = true});
  dispatching.offer(kOnce, {route(1, fails(ErrorCode::kDeadlineExceeded))});
  EXPECT_FALSE(dispatching.run({}));
  const auto pending = dispatching.start({}).value();
  dispatching.offer(kOnce, {route(2, works)});
  EXPECT_EQ(pending->wait().value().plan, 2U);
}

TEST(DispatchExecutor, ATimeoutOnALinkIsRetriedOnTheStandby) {
  DispatchHub own;
  DispatchExecutor dispatching(own, {.renews_timeout = true});
  // Neither is overdue within the test.
  const Route silent = route(1, fails(ErrorCode::kDeadlineExceeded), {.latency = std::chrono::hours(1), .link = "up"});
  dispatching.offer({}, {silent, standby(2, works)});
  EXPECT_EQ(dispatching.run({.timeout = std::chrono::hours(1)}).value().plan, 2U);
  EXPECT_EQ(dispatching.traffic().retries, 1U);
  EXPECT_FALSE(dispatching.has_failed(1));
}

TEST(DispatchExecutor, ARequestThatAServerRefusesRunsOnTheStandby) {
  for (const ErrorCode code : {ErrorCode::kOverloaded, ErrorCode::kInternal, ErrorCode::kPermissionDenied}) {
    DispatchHub own;
    DispatchExecutor dispatching(own, {});
    const Route refusing = route(1, fails(code), {.latency = std::chrono::hours(1), .link = "up"});
    dispatching.offer({.deadline = std::chrono::hours(9)}, {refusing, standby(2, works)});
    EXPECT_EQ(dispatching.run({.timeout = std::chrono::hours(1)}).value().plan, 2U);
    EXPECT_FALSE(dispatching.has_failed(1));
  }
}

TEST(DispatchExecutor, ARequestLeavesAStandbyThatWasReplaced) {
  std::promise<void> has_begun;
  DispatchHub own;
  DispatchExecutor dispatching(own, {});
  const auto starves = [&](const InferRequest& request) {
    has_begun.set_value();
    request.cancel.wait_for(std::chrono::minutes(1));
    return Error{ErrorCode::kDeadlineExceeded, "it got no worker"};
  };
  const auto silent = [](const InferRequest& request) {
    request.cancel.wait_for(std::chrono::minutes(1));
    return Error{ErrorCode::kCancelled, "interrupted"};
  };
  const Route planned = route(1, silent, {.latency = Millis(1)});
  dispatching.offer({}, {planned, standby(2, starves)});
  auto response = std::async(std::launch::async, [&] { return dispatching.run({.timeout = std::chrono::hours(1)}); });
  has_begun.get_future().wait();
  dispatching.offer({}, {route(3, works)});
  planned.abort.cancel();
  EXPECT_EQ(response.get().value().plan, 3U);
}

TEST(DispatchExecutor, VideoFailsButMovesTheNextRequest) {
  DispatchExecutor dispatching(hub(), {});
  dispatching.offer(kOnce, {route(1, fails(ErrorCode::kDisconnected)), standby(2, works)});
  EXPECT_FALSE(dispatching.run({.frame = {.is_video = true}}));
  EXPECT_EQ(dispatching.active(), 2U);
}

TEST(DispatchExecutor, AnAbortedRequestWaitsForTheNextRoute) {
  std::promise<void> has_begun, has_failed;
  DispatchExecutor dispatching(hub(), {.on_failure = [&](const Route&, const Error&) { has_failed.set_value(); }});
  const auto frozen = route(1, [&](const InferRequest& request) {
    has_begun.set_value();
    request.cancel.wait_for(std::chrono::minutes(1));
    return Error{ErrorCode::kCancelled, "interrupted"};
  });
  dispatching.offer(kOnce, {frozen});
  auto response = std::async(std::launch::async, [&] { return dispatching.run({.timeout = std::chrono::minutes(1)}); });
  has_begun.get_future().wait();
  frozen.abort.cancel();
  has_failed.get_future().wait();
  dispatching.offer(kOnce, {route(2, works)});
  EXPECT_EQ(response.get().value().plan, 2U);
  EXPECT_GT(dispatching.downtime(1), Millis(0));
}

TEST(DispatchExecutor, WithoutARouteTheTimeoutNamesTheLastFailure) {
  DispatchExecutor dispatching(hub(), {});
  dispatching.offer(kOnce, {route(1, fails(ErrorCode::kDisconnected))});
  const auto response = dispatching.run({.timeout = std::chrono::milliseconds(20)});
  EXPECT_THAT(response.error().message, testing::EndsWith("before the request's timeout: it failed"));
}

TEST(DispatchExecutor, AThreadMayWaitForARequestBehindItsOwnLaterOne) {
  DispatchExecutor dispatching(hub(), {});
  const Route engine = route(2, works, {.latency = std::chrono::hours(1), .engine = "one", .engine_time = std::chrono::hours(1)});
  dispatching.offer(kOnce, {route(1, fails(ErrorCode::kDisconnected))});
  const auto first = dispatching.start({.timeout = std::chrono::hours(1)}).value();
  dispatching.offer(kOnce, {engine});
  const auto second = dispatching.start({}).value();
  EXPECT_EQ(first->wait().value().plan, 2U);
  EXPECT_EQ(second->wait().value().plan, 2U);
}

// Route 1 crosses a link that is silent until heal(); route 2 is its standby.
class Hedging : public testing::Test {
 protected:
  void open(const Behaviour& local, const Contract& contract = {}) {
    const auto remote = [this](const InferRequest& request) -> Result<InferResponse> {
      ++sent_;
      while (!healed_.wait_for(std::chrono::milliseconds(1)))
        if (request.cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
      // A result that comes too late still reads its inputs.
      if (request.inputs) EXPECT_EQ(request.inputs->at(0).spec.name, "x");
      return InferResponse();
    };
    // The hedge may be due before the first attempt's thread has run.
    const auto hedge = [this, local](const InferRequest& request) {
      while (sent_ == 0 && !request.cancel.wait_for(std::chrono::milliseconds(1))) continue;
      return local(request);
    };
    dispatching_ = std::make_unique<DispatchExecutor>(hub_, DispatchOptions{.on_shortfall = [this] { ++shortfalls_; }});
    dispatching_->offer(contract, {route(1, remote, {.latency = Millis(1), .link = "up", .link_time = std::chrono::hours(1)}),
                                   standby(2, hedge)});
  }
  std::uint32_t winner(const InferRequest& request = {}) { return dispatching_->run(request).value().plan; }
  void heal() { healed_.cancel(); }

  CancelToken healed_;
  std::atomic<int> sent_ = 0, shortfalls_ = 0;
  DispatchHub hub_;
  std::unique_ptr<DispatchExecutor> dispatching_;
};

TEST_F(Hedging, ASilentRouteGetsOneRequestUntilItResponds) {
  open(
      [](const InferRequest& request) {
        EXPECT_EQ(request.spare_rank, spare_rank_of(7));
        return InferResponse();
      },
      {.priority = 7});
  {
    std::vector<Tensor> inputs(1);
    inputs[0].spec.name = "x";
    EXPECT_EQ(winner({.inputs = borrow_inputs(inputs)}), 2U);
  }
  for (int n = 0; n < 5; ++n) EXPECT_EQ(winner(), 2U);
  EXPECT_EQ(sent_, 1);
  EXPECT_EQ(dispatching_->traffic().hedges, 1U);
  heal();
  while (winner() != 1) {
  }
  EXPECT_EQ(dispatching_->traffic().retries, 0U);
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
  EXPECT_FALSE(dispatching_->has_failed(2));
  dispatching_.reset();
}

TEST_F(Hedging, AFullStandbyFailsNoRequest) {
  open([&](const InferRequest&) {
    heal();
    return Error{ErrorCode::kOverloaded, "the queue is full"};
  });
  EXPECT_EQ(winner(), 1U);
}

TEST_F(Hedging, AStarvedHedgeBecomesAnOrdinaryRequestWithItsRoute) {
  open([&](const InferRequest& request) -> Result<InferResponse> {
    if (request.spare_rank == 0) return InferResponse();
    dispatching_->abort(1);
    request.cancel.wait_for(std::chrono::minutes(1));
    return Error{ErrorCode::kCancelled, "interrupted"};
  });
  EXPECT_EQ(winner(), 2U);
  EXPECT_EQ(sent_, 1);
}

TEST_F(Hedging, NoiseAndVideoRunOnce) {
  for (const bool is_video : {false, true}) {
    healed_ = CancelToken();
    open(works, {.may_duplicate = is_video});
    auto first = std::async(std::launch::async, [&] { return winner({.frame = {.is_video = is_video}}); });
    EXPECT_EQ(first.wait_for(std::chrono::milliseconds(300)), std::future_status::timeout);
    heal();
    EXPECT_EQ(first.get(), 1U);
    EXPECT_EQ(dispatching_->traffic().hedges, 0U);
  }
}

TEST_F(Hedging, AStuckLiveFrameIsDroppedAndHoldsUpNoLaterResult) {
  open(works, {.guaranteed_hz = 1, .deadline = Millis(300), .may_drop = true, .may_duplicate = false});
  const auto stuck = dispatching_->start({}).value();
  EXPECT_EQ(winner(), 2U);
  EXPECT_TRUE(is_dropped_frame(stuck->wait().error()));
  EXPECT_EQ(shortfalls_, 1);
}

TEST(DispatchExecutor, WarmsAStandbyOnceAndWaitsForNothing) {
  std::atomic<int> runs = 0;
  {
    DispatchExecutor dispatching(hub(), {.warms_standbys = true});
    const auto starved = [&](const InferRequest& request) {
      ++runs;
      EXPECT_GT(request.spare_rank, 0);
      EXPECT_TRUE(request.cancel.wait_for(std::chrono::minutes(1)));
      return Error{ErrorCode::kCancelled, "interrupted"};
    };
    Route slow = standby(2, starved);
    slow.terms.latency = std::chrono::hours(1);
    dispatching.offer({}, {route(1, works), slow});
    for (int n = 0; n < 3; ++n) EXPECT_EQ(dispatching.run({}).value().plan, 1U);
    EXPECT_EQ(dispatching.traffic().hedges, 0U);
  }
  EXPECT_EQ(runs, 1);
}

TEST_F(Hedging, ACancelledRequestEndsAllItsAttempts) {
  const CancelToken caller;
  open([&](const InferRequest& request) {
    caller.cancel();
    request.cancel.wait_for(std::chrono::minutes(1));
    return Error{ErrorCode::kCancelled, "interrupted"};
  });
  EXPECT_EQ(dispatching_->run({.cancel = caller}).error().code, ErrorCode::kCancelled);
  EXPECT_FALSE(dispatching_->has_failed(1));
  // It waits for the attempts.
  dispatching_.reset();
}

}  // namespace
}  // namespace tideline::dispatch
