// Goal: a node with several workers runs that many requests at once, and keeps order, shares and memory limits.
// Method: the real engine with hooks that hold runs until the test releases them; no timing.
#include <atomic>
#include <condition_variable>
#include <future>
#include <mutex>
#include <set>
#include <thread>

#include <sys/resource.h>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "node/daemon/compute_slot.h"
#include "node/daemon/nodes_fixture.h"
#include "node/daemon/request_window_fixture.h"
#include "node/daemon/test_engine.h"

namespace tideline {
namespace {

constexpr std::chrono::seconds kWorkersPatience{60};

// A request of a session that has used its share for the next hour.
ComputeSlot::Beyond exhausted_share() {
  auto share = std::make_shared<RateShare>(1, Nanos(0));
  (void)share->take(std::chrono::steady_clock::now(), 3600);
  return {std::move(share), 1};
}

TEST(WorkerSlots, OnlyAsManyRunsArePreemptedAsRequestsLackAWorker) {
  ComputeSlot slot(3);
  const CancelToken never;
  const auto older = slot.acquire(kNoDeadline, never, 10, exhausted_share());
  std::optional newer = slot.acquire(kNoDeadline, never, 10, exhausted_share());
  const auto reserved = slot.acquire(kNoDeadline, never, 10);
  ASSERT_TRUE(older && *newer && reserved);
  const CancelToken wanted = *(**newer).wanted();
  EXPECT_FALSE(wanted.cancelled()) << "a worker was free";
  auto urgent = std::async(std::launch::async, [&] { return slot.acquire(kNoDeadline, never, 10); });
  EXPECT_TRUE(wanted.wait_for(kWorkersPatience));
  newer.reset();
  EXPECT_TRUE(urgent.get());
  EXPECT_FALSE(older->wanted()->cancelled());
}

TEST(WorkerSlots, ATurnWakesOnlyTheNextRequest) {
  constexpr std::size_t kRequests = 100;
  ComputeSlot slot(1);
  std::optional running = slot.acquire(kNoDeadline, CancelToken(), kRequests);
  std::vector<std::future<long>> sleeps;
  while (sleeps.size() < kRequests) {
    sleeps.push_back(std::async(std::launch::async, [&] {
      const auto turn = slot.acquire(kNoDeadline, CancelToken(), kRequests);
      EXPECT_TRUE(turn);
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
      rusage usage{};
      EXPECT_EQ(getrusage(RUSAGE_THREAD, &usage), 0);
      return usage.ru_nvcsw;
    }));
    while (slot.waiting() < sleeps.size()) std::this_thread::yield();
  }
  running.reset();
  long total = 0;
  for (auto& count : sleeps) total += count.get();
  // Waking all of them would take about 50 for each.
  EXPECT_LT(total, 15 * std::ssize(sleeps));
}

TEST(WorkerSlots, APreemptedRequestGetsItsShareBeforeLaterOnes) {
  const auto share = std::make_shared<RateShare>(1e9, std::chrono::seconds(1));
  const ComputeSlot::Beyond preempted{.share = share, .amount = 1, .precedence = share->claim_precedence()};
  EXPECT_FALSE(share->claim_precedence());
  ComputeSlot slot(1);
  const CancelToken never;
  std::optional running = slot.acquire(kNoDeadline, never, 10, exhausted_share());
  const CancelToken wanted = *(**running).wanted();
  EXPECT_FALSE(slot.acquire(deadline_in(std::chrono::milliseconds(10)), never, 10, ComputeSlot::Beyond{share, 1}));
  EXPECT_FALSE(wanted.cancelled());
  auto first = std::async(std::launch::async, [&] { return slot.acquire(kNoDeadline, never, 10, preempted); });
  EXPECT_TRUE(wanted.wait_for(kWorkersPatience));
  running.reset();
  EXPECT_FALSE(first.get().value().wanted());
  // Precedence ends with its use, or with its request.
  EXPECT_TRUE(share->claim_precedence());
  EXPECT_TRUE(share->take(std::chrono::steady_clock::now(), 1));
}

TEST(WorkerSlots, HedgesYieldToOtherRequestsAndGoByRank) {
  ComputeSlot slot(1);
  const CancelToken never;
  std::optional running = slot.acquire(kNoDeadline, never, 10, ComputeSlot::Beyond{.spare_rank = 9});
  std::vector<int> order;
  std::vector<std::future<void>> waiting;
  for (const int rank : {1, 2, 0}) {
    waiting.push_back(std::async(std::launch::async, [&, rank] {
      const ComputeSlot::Beyond hedge{.spare_rank = static_cast<std::uint16_t>(rank)};
      const auto turn = slot.acquire(kNoDeadline, never, 10, rank > 0 ? std::optional(hedge) : std::nullopt);
      order.push_back(rank);
    }));
    while (slot.waiting() < waiting.size()) std::this_thread::yield();
  }
  EXPECT_TRUE((**running).wanted()->wait_for(kWorkersPatience));
  running.reset();
  waiting.clear();
  EXPECT_EQ(order, std::vector({0, 2, 1}));
}

TEST(WorkerSlots, AHedgePreemptsOnlyTheLowestRankBelowItsOwn) {
  ComputeSlot slot(2);
  const CancelToken never;
  const auto hedge = [&](std::uint16_t rank) {
    return slot.acquire(deadline_in(std::chrono::milliseconds(1)), never, 10, ComputeSlot::Beyond{.spare_rank = rank});
  };
  const auto low = hedge(1), middle = hedge(2);
  EXPECT_FALSE(hedge(1));
  EXPECT_FALSE(low->wanted()->cancelled());
  EXPECT_FALSE(hedge(3));
  EXPECT_TRUE(low->wanted()->cancelled());
  EXPECT_FALSE(middle->wanted()->cancelled());
}

TEST(WorkerSlots, AnExclusiveTurnTakesAllWorkers) {
  ComputeSlot slot(2);
  const CancelToken never;
  const auto briefly = [&](bool is_exclusive) {
    return slot.acquire(deadline_in(std::chrono::milliseconds(5)), never, 10, {}, is_exclusive).has_value();
  };
  std::optional turn = slot.acquire(kNoDeadline, never, 10);
  EXPECT_FALSE(briefly(true));
  EXPECT_TRUE(briefly(false));
  turn.reset();
  const auto exclusive = slot.acquire(kNoDeadline, never, 10, {}, true);
  ASSERT_TRUE(exclusive);
  EXPECT_FALSE(briefly(false));
}

TEST(WorkerSlots, AShareIsAFractionOfAllWorkers) {
  ShareBook book(4);
  const auto half = book.book({.account = 1}, {.compute_ppm = 500'000});
  ASSERT_TRUE(half);
  EXPECT_DOUBLE_EQ((*half)->engine().rate->per_second(), 2e9);
  EXPECT_DOUBLE_EQ(book.rest_of_engine()->per_second(), 2e9);
  EXPECT_EQ(book.book({.account = 2}, {.compute_ppm = 900'000}).error().code, ErrorCode::kOverloaded);
}

// Holds the runs that enter until they are released. Runs are numbered from 0 as they enter.
class HeldRuns {
 public:
  int enter() {
    std::unique_lock lock(mutex_);
    const int number = entered_++;
    changed_.wait_for(lock, kWorkersPatience, [&] { return is_open_ || released_.contains(number); });
    return number;
  }
  void release(int number) {
    const std::lock_guard lock(mutex_);
    released_.insert(number);
    changed_.notify_all();
  }
  void release_all() {
    const std::lock_guard lock(mutex_);
    is_open_ = true;
    changed_.notify_all();
  }
  int entered() {
    const std::lock_guard lock(mutex_);
    return entered_;
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::set<int> released_;
  int entered_ = 0;
  bool is_open_ = false;
};

// The camera has two workers and one for input steps, and its engine is hooked.
class WorkersTest : public NodesTest {
 protected:
  ~WorkersTest() override {
    held_.release_all();
    nodes_.clear();
  }
  void change(NodeOptions& options) override {
    options.workers = 2;
    options.input_workers = 1;
  }
  Engine& engine_of(std::size_t node) override {
    if (!hooked_) hooked_ = std::make_unique<HookedEngine>(*engine_);
    return node == 0 ? static_cast<Engine&>(*hooked_) : *engine_;
  }
  void hold_runs() {
    hooked_->before_run = [this](const RunOptions&) {
      held_.enter();
      return Status();
    };
  }
  bool enter(int runs) {
    return soon([&] { return held_.entered() == runs; });
  }

  HeldRuns held_;
  std::unique_ptr<HookedEngine> hooked_;
  const RunStream::Options window_{.window = 8, .request = {.timeout = kWorkersPatience, .cancel = CancelToken()}};
};

TEST_F(WorkersTest, OneConnectionUsesAllWorkersAndItsRequestsLeaveInOrder) {
  hold_runs();
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy(client, plan()));
  RunStream stream(client, window_);
  for (int i = 1; i <= 2; ++i) {
    ASSERT_TRUE(stream.submit(views()));
    ASSERT_TRUE(enter(i));
  }
  ASSERT_TRUE(stream.submit(views()));
  ASSERT_TRUE(soon([&] { return status(0).requests_running == 3; }));
  EXPECT_EQ(held_.entered(), 2);
  EXPECT_EQ(status(0).workers, 2U);
  EXPECT_EQ(status(0).segments_loaded, 1U) << "the runs share one copy of the weights";
  // The second run ends first. Its worker takes the third request, and its output waits for the first.
  held_.release(1);
  ASSERT_TRUE(enter(3));
  EXPECT_EQ(status(1).requests_running + status(1).requests_done, 0U);
  held_.release_all();
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(stream.next());
}

TEST_F(WorkersTest, ConcurrentRunsReturnTheirOwnResults) {
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy(client, plan()));
  std::vector<Tensor> inputs;
  std::vector<RunAnswer> expected;
  for (int i = 0; i < 8; ++i) {
    const std::vector<float> values(inputs_[0].data.size() / sizeof(float), static_cast<float>(i));
    inputs.push_back({inputs_[0].spec, Buffer::copy_of(std::as_bytes(std::span(values)))});
    expected.push_back(client.run({view(inputs.back())}, window_.request).value());
  }
  ASSERT_FALSE(std::ranges::equal(expected[0].outputs[0].data.span(), expected[1].outputs[0].data.span()));
  RunStream stream(client, window_);
  for (int round = 0; round < 25; ++round) {
    for (const Tensor& input : inputs) ASSERT_TRUE(stream.submit({view(input)}));
    for (const RunAnswer& right : expected) {
      const auto answer = stream.next();
      ASSERT_TRUE(answer) << answer.error().message;
      EXPECT_TRUE(std::ranges::equal(answer->outputs[0].data.span(), right.outputs[0].data.span()));
    }
  }
}

TEST_F(WorkersTest, AFeatureCacheLearnsEachResultBeforeTheNextLookUp) {
  ClusterClient client(*transport_, cluster_);
  const std::vector<GatedCache> caches{{.after = 2, .size = 10, .max_age_ms = kMaxAgeLimitMs}};
  hold_runs();
  ASSERT_TRUE(client.deploy(*model_, chain_, all_on("camera"), CancelToken(), {}, {}, {}, caches));
  RunStream stream(client, window_);
  for (int i = 0; i < 8; ++i) ASSERT_TRUE(stream.submit(views()));
  ASSERT_TRUE(enter(1));
  EXPECT_EQ(status(0).requests_done, 0U);
  EXPECT_EQ(held_.entered(), 1);
  held_.release_all();
  for (int i = 0; i < 8; ++i) EXPECT_EQ(stream.next().value().caches.size(), i == 0 ? 0U : 1U) << i;
}

TEST_F(WorkersTest, ARunThatLacksMemoryBesideAnotherIsRepeatedAlone) {
  std::atomic<int> running{0};
  std::atomic<int> refused{0};
  hooked_->before_run = [&](const RunOptions&) -> Status {
    if (running > 0) {
      ++refused;
      return Error{ErrorCode::kOverloaded, "the memory is enough for one run"};
    }
    ++running;
    held_.enter();
    --running;
    return {};
  };
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy(client, all_on("camera")));
  RunStream stream(client, window_);
  EXPECT_TRUE(stream.submit(views()) && enter(1));
  EXPECT_TRUE(stream.submit(views()) && soon([&] { return refused == 1; }));
  held_.release_all();
  for (int i = 0; i < 2; ++i) EXPECT_TRUE(stream.next());
  EXPECT_EQ(refused, 1);
}

TEST_F(WorkersTest, InputStepsRunWhileAllWorkersAreBusy) {
  const char* root = std::getenv("TIDELINE_THIRD_PARTY");
  const std::string config = folder_ + "/model.yaml";
  ASSERT_TRUE(write_file_atomic(config, "version: 1\ninput: {size: [224, 224]}\n"));
  auto loaded = load_model_bytes(
      *zoo_model("squeezenet", 1), "squeezenet",
      {.config = config, .input = std::string(root == nullptr ? "build/third_party" : root) + "/photos/china.jpg"}, {});
  ASSERT_TRUE(loaded) << loaded.error().message;
  chain_ = std::move(loaded->chain);
  inputs_ = std::move(loaded->sample);
  model_ = std::make_unique<Model>(std::move(loaded->model));
  const auto whole = engine_->load(extract_segment(*model_, chain_, 0, chain_.block_count() - 1).value().bytes, {});
  std::vector<RunOutput> expected(1);
  ASSERT_TRUE(whole && (*whole)->run(views(), expected, {}));

  std::atomic<int> preprocessed{0};
  hooked_->before_input_steps = [&] {
    ++preprocessed;
    return Status();
  };
  hold_runs();
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy(client, all_on("camera")));
  RunStream stream(client, window_);
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(stream.submit(views()));
  EXPECT_TRUE(enter(2) && soon([&] { return preprocessed == 3; }));
  held_.release_all();
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(std::ranges::equal(stream.next().value().outputs[0].data.span(), expected[0].bytes));
}

}  // namespace
}  // namespace tideline
