// Goal: nodes in one process over the loopback transport answer many callers at once rightly.
// Method: no processes and no real clock to wait for, so that the sanitizers can watch every thread.
#include <atomic>
#include <filesystem>
#include <future>
#include <optional>
#include <thread>

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include "core/base/limits.h"
#include "core/base/log.h"
#include "net/transport/wrapped_fixture.h"
#include "node/daemon/compute_slot.h"
#include "node/daemon/nodes_fixture.h"

namespace tideline {
namespace {

// Says nothing, and keeps until when it was waited for.
class SilentTransport final : public Transport {
 public:
  Result<std::unique_ptr<Connection>> connect(const Address&, SteadyTime deadline, const CancelToken*) override {
    waited_until = deadline;
    return Error{ErrorCode::kDeadlineExceeded, "nobody answers"};
  }
  Result<std::unique_ptr<Listener>> listen(const Address&) override { return Error{ErrorCode::kUnsupported, "[test]"}; }
  SteadyTime waited_until = kNoDeadline;
};

TEST(ClusterClientTest, WaitsForANodeNoLongerThanItIsTold) {
  SilentTransport silent;
  Cluster cluster;
  cluster.nodes.push_back({.name = "camera", .host = "127.0.0.1", .port = 1});
  ClusterClient client(silent, cluster, std::chrono::milliseconds(20));
  const SteadyTime asked = std::chrono::steady_clock::now();
  EXPECT_EQ(client.peer(0).error().code, ErrorCode::kDeadlineExceeded);
  // That is the deadline it gave, and not how long it took.
  EXPECT_LT(silent.waited_until, std::chrono::steady_clock::now() + std::chrono::milliseconds(21));
  EXPECT_GE(silent.waited_until, asked + std::chrono::milliseconds(20));
}

TEST(ClusterClientTest, TheWaitForAnotherThreadsConnectionCanBeCancelled) {
  struct Hanging final : Transport {
    Result<std::unique_ptr<Connection>> connect(const Address&, SteadyTime, const CancelToken* cancel) override {
      entered.cancel();
      (void)cancel->wait_for(std::chrono::seconds(60));
      return Error{ErrorCode::kDisconnected, "nobody answers"};
    }
    Result<std::unique_ptr<Listener>> listen(const Address&) override { return Error{ErrorCode::kUnsupported, "[test]"}; }
    CancelToken entered;
  } hanging;
  Cluster cluster;
  cluster.nodes.push_back({.name = "camera", .host = "127.0.0.1", .port = 1});
  ClusterClient client(hanging, cluster);
  const CancelToken first, second;
  const auto connecting = std::async(std::launch::async, [&] { return client.peer(0, {kNoDeadline, first}); });
  ASSERT_TRUE(hanging.entered.wait_for(std::chrono::seconds(60)));
  auto waiting = std::async(std::launch::async, [&] { return client.peer(0, {kNoDeadline, second}); });
  second.cancel();
  EXPECT_EQ(waiting.get().error().code, ErrorCode::kCancelled);
  first.cancel();
}

TEST(ComputeSlotTest, FirstComeFirstServedWithinLimits) {
  ComputeSlot slot;
  const CancelToken never;
  std::optional<Result<ComputeSlot::Turn>> turn = slot.acquire(kNoDeadline, never, 1);
  ASSERT_TRUE(*turn);
  EXPECT_EQ(slot.acquire(deadline_in(std::chrono::milliseconds(5)), never, 1).error().code, ErrorCode::kDeadlineExceeded);
  CancelToken cancelled;
  cancelled.cancel();
  EXPECT_EQ(slot.acquire(kNoDeadline, cancelled, 1).error().code, ErrorCode::kCancelled);
  std::thread waiting([&] { EXPECT_TRUE(slot.acquire(kNoDeadline, never, 5)); });
  // With one waiting already, a second is refused; without it, it would wait: cancelled so that the test ends either way.
  while (true) {
    CancelToken soon;
    std::thread canceller([&] {
      std::this_thread::sleep_for(std::chrono::milliseconds(20));
      soon.cancel();
    });
    const auto refused = slot.acquire(kNoDeadline, soon, 1);
    canceller.join();
    ASSERT_FALSE(refused);
    if (refused.error().code == ErrorCode::kOverloaded) break;
  }
  turn.reset();
  waiting.join();
}

// Of a session that has had its share for the next hour.
std::optional<ComputeSlot::Beyond> beyond_share() {
  auto share = std::make_shared<RateShare>(1, Nanos(0));
  (void)share->take(std::chrono::steady_clock::now(), 3600);
  return ComputeSlot::Beyond{std::move(share), 1};
}

TEST(ComputeSlotTest, TheEarliestDeadlineWithinItsShareGoesFirstAndOfEqualOnesTheFirst) {
  ComputeSlot slot;
  const CancelToken never;
  std::optional<Result<ComputeSlot::Turn>> turn = slot.acquire(kNoDeadline, never, 10);
  ASSERT_TRUE(*turn);
  std::mutex mutex;
  std::vector<int> order;
  std::vector<std::thread> waiting;
  const SteadyTime now = std::chrono::steady_clock::now();
  const auto wait = [&](int name, SteadyTime deadline, std::optional<ComputeSlot::Beyond> beyond = std::nullopt) {
    waiting.emplace_back([&, name, deadline, beyond] {
      const auto mine = slot.acquire(deadline, never, 10, beyond);
      ASSERT_TRUE(mine);
      const std::lock_guard lock(mutex);
      order.push_back(name);
    });
    // Until it waits, one more place than those before is taken: the next would be refused.
    while (true) {
      CancelToken cancelled;
      cancelled.cancel();
      const auto probe = slot.acquire(kNoDeadline, cancelled, waiting.size(), beyond_share());
      if (probe.error().code == ErrorCode::kOverloaded) break;
      std::this_thread::yield();
    }
  };
  wait(6, now + std::chrono::minutes(1), beyond_share());
  CancelToken given_up;
  given_up.cancel();
  // Who is beyond its share takes no place from who is within.
  EXPECT_EQ(slot.acquire(kNoDeadline, given_up, 1).error().code, ErrorCode::kCancelled);
  wait(1, kNoDeadline);
  wait(2, kNoDeadline);
  wait(3, now + std::chrono::hours(2));
  wait(4, now + std::chrono::hours(1));
  wait(5, now + std::chrono::hours(2));
  turn.reset();
  for (std::thread& thread : waiting) thread.join();
  EXPECT_EQ(order, (std::vector<int>{4, 3, 5, 1, 2, 6}));
}

TEST(ComputeSlotTest, ARunBeyondItsShareGivesWayToOneWithin) {
  ComputeSlot slot;
  const CancelToken never;
  const auto ask = [&](std::optional<ComputeSlot::Beyond> beyond) {
    return std::async(std::launch::async, [&slot, &never, beyond] { return slot.acquire(kNoDeadline, never, 10, beyond); });
  };
  std::optional<Result<ComputeSlot::Turn>> turn = slot.acquire(kNoDeadline, never, 10, beyond_share());
  ASSERT_TRUE(*turn && (**turn).wanted());
  const CancelToken wanted = *(**turn).wanted();
  // Who is beyond theirs too waits until it is through.
  auto patient = ask(beyond_share());
  EXPECT_FALSE(wanted.wait_for(std::chrono::milliseconds(20)));
  auto urgent = ask({});
  EXPECT_TRUE(wanted.wait_for(std::chrono::seconds(60)));
  turn.reset();
  {
    const auto mine = urgent.get();
    ASSERT_TRUE(mine);
    // Within its share nobody interrupts it.
    EXPECT_FALSE((*mine).wanted());
    EXPECT_EQ(patient.wait_for(std::chrono::seconds(0)), std::future_status::timeout);
  }
  const auto last = patient.get();
  ASSERT_TRUE(last && (*last).wanted());
  EXPECT_FALSE((*last).wanted()->cancelled());
}

TEST(ComputeSlotTest, WhoWaitsBeyondItsShareIsWithinWhenThatHasCaughtUp) {
  ComputeSlot slot;
  const CancelToken never;
  // Caught up after 50 ms, and with the one run that it then has room for after an hour.
  const auto share = std::make_shared<RateShare>(1e9, Nanos(0));
  (void)share->take(std::chrono::steady_clock::now(), 50e6);
  const ComputeSlot::Beyond beyond{share, 3600e9};
  std::optional<Result<ComputeSlot::Turn>> turn = slot.acquire(kNoDeadline, never, 10, beyond_share());
  const CancelToken wanted = *(**turn).wanted();
  const auto ask = [&] { return std::async(std::launch::async, [&] { return slot.acquire(kNoDeadline, never, 10, beyond); }); };
  auto first = ask(), second = ask();
  // One of them is in the right to interrupt.
  EXPECT_TRUE(wanted.wait_for(std::chrono::seconds(60)));
  turn.reset();
  int within = 0;
  while (first.valid() || second.valid())
    for (auto* each : {&first, &second})
      if (each->valid() && each->wait_for(std::chrono::milliseconds(1)) == std::future_status::ready) {
        const auto mine = each->get();
        ASSERT_TRUE(mine);
        within += (*mine).wanted() ? 0 : 1;
      }
  EXPECT_EQ(within, 1);
}

TEST_F(NodesTest, ManyCallersAtOnceGetTheSameAnswer) {
  ClusterClient client(*transport_, cluster_);
  const auto deployed = client.deploy(*model_, chain_, plan(), CancelToken(), [](const std::string&, Bytes, Bytes) {});
  ASSERT_TRUE(deployed) << deployed.error().message;
  const auto first = client.run(views(), {});
  ASSERT_TRUE(first) << first.error().message;
  const auto expected = first->outputs[0].data.span();
  std::atomic<int> right{0};
  std::vector<std::thread> callers;
  for (int c = 0; c < 4; ++c)
    callers.emplace_back([&] {
      for (int i = 0; i < 10; ++i) {
        const auto answer = client.run(views(), {});
        if (answer && std::equal(expected.begin(), expected.end(), answer->outputs[0].data.span().begin())) ++right;
      }
    });
  for (std::thread& caller : callers) caller.join();
  EXPECT_EQ(right, 40);
}

// What is wanted nowhere stays where it was made, wherever the last segment ran; how long everything took still comes back.
// Whoever looks for what a node does, or for why a request failed, finds each of them in its log.
TEST_F(NodesTest, RequestsAreInTheLogForWhoeverWantsThem) {
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy(client, all_on("camera")));
  const auto log_of = [&](LogLevel level) {
    set_log_level(level);
    ::testing::internal::CaptureStderr();
    (void)client.run(views(), {});
    (void)status(0);
    const std::string text = ::testing::internal::GetCapturedStderr();
    set_log_level(LogLevel::kInfo);
    return text;
  };
  EXPECT_THAT(log_of(LogLevel::kDebug), ::testing::ContainsRegex("request [0-9]+ of .*in the engine; 40 B"));
  EXPECT_THAT(log_of(LogLevel::kInfo), ::testing::Not(::testing::HasSubstr("request")));
}

TEST_F(NodesTest, AnAnswerThatIsWantedNowhereIsAWord) {
  ClusterClient client(*transport_, cluster_);
  for (Plan quiet : {plan(), all_on("server"), all_on("camera")}) {
    quiet.result_to = ResultTo::kNowhere;
    const auto deployed = deploy(client, quiet);
    ASSERT_TRUE(deployed) << deployed.error().message;
    for (int i = 0; i < 3; ++i) {
      const auto answer = client.run(views(), {});
      ASSERT_TRUE(answer) << answer.error().message;
      EXPECT_TRUE(answer->outputs.empty());
      ASSERT_EQ(answer->stages.back().node, quiet.segments.back().node);
      EXPECT_EQ(answer->stages.back().bytes, 0u);
    }
  }
  Plan loud = plan();
  ASSERT_TRUE(deploy(client, loud));
  const auto answer = client.run(views(), {});
  ASSERT_TRUE(answer) << answer.error().message;
  EXPECT_EQ(answer->outputs.size(), 1u);
}

// An answer that is wanted at a node stays there, wherever the last segment ran; the caller has its receipt, and can fetch it.
TEST_F(NodesTest, AnAnswerIsKeptWhereItIsWanted) {
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy(client, plan()));
  const auto home = client.run(views(), {});
  ASSERT_TRUE(home) << home.error().message;
  const auto expected = home->outputs.at(0).data.span();
  for (const char* wanted : {"gateway", "server"})
    for (Plan elsewhere : {plan(), all_on("server"), all_on("gateway"), all_on("camera")}) {
      elsewhere.result_to = {wanted};
      const auto deployed = deploy(client, elsewhere);
      ASSERT_TRUE(deployed) << deployed.error().message;
      std::uint64_t last = 0;
      for (int i = 0; i < 2; ++i) {
        const auto answer = client.run(views(), {});
        ASSERT_TRUE(answer) << answer.error().message;
        EXPECT_TRUE(answer->outputs.empty());
        ASSERT_TRUE(answer->receipt);
        EXPECT_FALSE(answer->receipt->is_written);
        EXPECT_GT(answer->receipt->number, last);
        last = answer->receipt->number;
        const auto fetched = client.fetch(*answer, uncancellable(deadline_in(std::chrono::seconds(10))));
        ASSERT_TRUE(fetched) << fetched.error().message;
        ASSERT_EQ(fetched->size(), 1u);
        EXPECT_EQ(fetched->at(0).spec, home->outputs[0].spec);
        EXPECT_TRUE(
            std::equal(expected.begin(), expected.end(), fetched->at(0).data.span().begin(), fetched->at(0).data.span().end()));
      }
      // It is its session's alone.
      RawCaller stranger(*transport_, nodes_[wanted == std::string("server") ? 2 : 1]->address(), wire::ConnectionKind::kData,
                         wire::random_session_id());
      EXPECT_EQ(stranger.ask<wire::AnswerPiece>(1, wire::GetAnswer{last, 0}).error().code, ErrorCode::kNotFound);
    }
  EXPECT_GT(status(2).load_ppm, 0u);
}

// Of a network with two outputs the first comes home at once, and the other when it is asked for.
TEST_F(NodesTest, APartOfAnAnswerIsKept) {
  const auto loaded = load_model_bytes(*zoo_model("branchy-lenet", 1), "branchy", {}, {});
  ASSERT_TRUE(loaded) << loaded.error().message;
  Plan plan{.planner = "test", .model_sha256 = loaded->chain.model_sha256, .chain_sha256 = loaded->chain.sha256};
  plan.segments = {{.node = "gateway", .first_block = 0, .last_block = loaded->chain.block_count() - 1}};
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(client.deploy(loaded->model, loaded->chain, plan, CancelToken(), {}));
  const auto whole = client.run(loaded->sample_views(), {});
  ASSERT_TRUE(whole) << whole.error().message;
  ASSERT_EQ(whole->outputs.size(), 2U);
  const auto is_same = [](const Tensor& a, const Tensor& b) {
    return a.spec == b.spec && std::equal(a.data.span().begin(), a.data.span().end(), b.data.span().begin(), b.data.span().end());
  };
  plan.result_to = {"gateway"};
  const auto deployed = client.deploy(loaded->model, loaded->chain, plan, CancelToken(), {}, {}, {}, {}, 1);
  ASSERT_TRUE(deployed) << deployed.error().message;
  for (int i = 0; i < 2; ++i) {
    const auto part = client.run(loaded->sample_views(), {});
    ASSERT_TRUE(part) << part.error().message;
    ASSERT_EQ(part->outputs.size(), 1U);
    EXPECT_TRUE(is_same(part->outputs[0], whole->outputs[0]));
    ASSERT_TRUE(part->receipt);
    const auto rest = client.fetch(*part, uncancellable(deadline_in(std::chrono::seconds(10))));
    ASSERT_TRUE(rest) << rest.error().message;
    ASSERT_EQ(rest->size(), 1U);
    EXPECT_TRUE(is_same(rest->at(0), whole->outputs[1]));
  }
}

// How long requests and answers may take to be sent, as the connection is told.
class PatientNodes : public NodesTest {
 protected:
  ~PatientNodes() override { nodes_.clear(); }
  class Watched final : public WrappedConnection {
   public:
    Watched(std::unique_ptr<Connection> inner, PatientNodes& test) : WrappedConnection(std::move(inner)), test_(test) {}
    Status send(ConstPieces pieces, SteadyTime deadline) override {
      const std::span<const std::byte> head = pieces.front();
      // A frame begins with TLF1 or, if it is compact, with 0x80 and its type. HELLO begins with TIDELINE.
      auto type = head[1] == std::byte{'L'} ? static_cast<wire::FrameType>(head[4]) : wire::FrameType::kError;
      if (head[0] >= std::byte{0x80}) type = static_cast<wire::FrameType>(head[0] ^ std::byte{0x80});
      if (type == wire::FrameType::kRun || type == wire::FrameType::kResult) {
        const std::lock_guard lock(test_.mutex_);
        test_.given_.push_back(deadline - std::chrono::steady_clock::now());
      }
      return WrappedConnection::send(pieces, deadline);
    }

   private:
    PatientNodes& test_;
  };
  Transport& transport_of(std::size_t) override { return watched_; }

  std::mutex mutex_;
  std::vector<Nanos> given_;  // guarded by mutex_
  WrappedTransport watched_{
      *transport_, [this](std::unique_ptr<Connection> inner) { return std::make_unique<Watched>(std::move(inner), *this); }};
};

// A node that computes may leave its neighbours without room for as long as their requests wait.
TEST_F(PatientNodes, ABusyNextNodeHasAsLongAsTheRequest) {
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy(client, plan()));
  ASSERT_TRUE(client.run(views(), {.timeout = std::chrono::seconds(300)}));
  const std::lock_guard lock(mutex_);
  EXPECT_EQ(given_.size(), 5u) << "two requests and three answers";
  for (const Nanos time : given_) EXPECT_GT(time, std::chrono::seconds(200));
}

// Plans belong to their callers: another caller's plan does not push one out, and each goes with its caller or with its
// successor.
TEST_F(NodesTest, APlanStaysUntilItsCallerGoesOrReplacesIt) {
  const auto loaded = [this](std::size_t node, std::uint32_t count) {
    return soon([&] { return status(node).segments_loaded == count; });
  };
  ClusterClient one(*transport_, cluster_);
  ASSERT_TRUE(deploy(one, plan()));
  const auto expected = one.run(views(), {});
  ASSERT_TRUE(expected) << expected.error().message;
  EXPECT_TRUE(loaded(2, 1));
  const auto same_as_before = [&](ClusterClient& client, std::size_t stages) {
    const auto answer = client.run(views(), {});
    ASSERT_TRUE(answer) << answer.error().message;
    const auto left = answer->outputs.at(0).data.span(), right = expected->outputs.at(0).data.span();
    EXPECT_TRUE(std::equal(left.begin(), left.end(), right.begin(), right.end()));
    EXPECT_EQ(
        std::count_if(answer->stages.begin(), answer->stages.end(), [](const auto& stage) { return stage.compute.count() > 0; }),
        static_cast<std::ptrdiff_t>(stages));
  };
  {
    ClusterClient other(*transport_, cluster_);
    ASSERT_TRUE(deploy(other, all_on("server")));
    same_as_before(other, 1);
    EXPECT_TRUE(loaded(2, 2));
    same_as_before(one, 3);
    same_as_before(other, 1);
  }
  EXPECT_TRUE(loaded(2, 1)) << "the other's plan went with it";
  same_as_before(one, 3);
  ASSERT_TRUE(deploy(one, all_on("camera")));
  same_as_before(one, 1);
  EXPECT_TRUE(loaded(0, 1));
  EXPECT_TRUE(loaded(1, 0));
  EXPECT_TRUE(loaded(2, 0)) << "the old plan went when the new one came";
}

TEST_F(NodesTest, AStoppedNodeIsAnErrorAndNotAHang) {
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(client.deploy(*model_, chain_, plan(), CancelToken(), [](const std::string&, Bytes, Bytes) {}));
  nodes_[2].reset();
  const auto answer = client.run(views(), {.timeout = std::chrono::seconds(10)});
  ASSERT_FALSE(answer);
  EXPECT_EQ(answer.error().code, ErrorCode::kDisconnected) << answer.error().message;
}

TEST_F(NodesTest, PlansThatDoNotFitAreRefusedBeforeAnythingIsSent) {
  ClusterClient client(*transport_, cluster_);
  Plan wrong = plan();
  std::swap(wrong.segments[0].node, wrong.segments[1].node);
  EXPECT_EQ(client.deploy(*model_, chain_, wrong, CancelToken(), [](const std::string&, Bytes, Bytes) {}).error().code,
            ErrorCode::kInvalidArgument);
  wrong = plan();
  wrong.segments.pop_back();
  EXPECT_FALSE(client.deploy(*model_, chain_, wrong, CancelToken(), [](const std::string&, Bytes, Bytes) {}));
  EXPECT_EQ(client.run(views(), {}).error().code, ErrorCode::kInvalidArgument);
}

}  // namespace
}  // namespace tideline
