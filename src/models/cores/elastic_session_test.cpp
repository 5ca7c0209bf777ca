#include "models/cores/elastic_session.h"

#include <atomic>
#include <thread>
#include <utility>

#include <gtest/gtest.h>

namespace tideline::cores {
namespace {

struct CallbackSession final : Session {
  explicit CallbackSession(std::function<void()> callback) : on_run(std::move(callback)) {}
  const std::vector<TensorSpec>& inputs() const override { return specs; }
  const std::vector<TensorSpec>& outputs() const override { return specs; }
  Status run(std::span<const TensorView> /*inputs*/, std::span<RunOutput> /*outputs*/, const RunOptions& /*options*/) override {
    on_run();
    return {};
  }
  Result<std::vector<KernelTime>> kernel_times() override { return std::vector<KernelTime>(); }
  std::function<void()> on_run;
  std::vector<TensorSpec> specs;
};

class Elastic : public testing::Test {
 protected:
  static constexpr Bytes kWeights = Bytes{1} << 32U;

  std::unique_ptr<Session> with(int threads) {
    return std::make_unique<CallbackSession>([this, threads] {
      used_ = threads;
      std::this_thread::sleep_for(std::chrono::milliseconds(2));
      if (overlaps_.exchange(false)) run();
    });
  }
  void open(Bytes limit, ElasticSession::Start start = ElasticSession::Start::kBoth) {
    memory_ = std::make_shared<MemoryBudget>(limit);
    const auto load = [this](const SessionOptions& options) { return with(options.threads); };
    session_ = ElasticSession::open({.start = start, .bytes = kWeights, .memory = memory_, .load = load}, {}).value();
  }
  // Returns the threads of the run that began last.
  int run(CoreUse use = CoreUse::kIdle) {
    EXPECT_TRUE(session_->run({}, {}, {.deadline = std::nullopt, .cores = use}));
    return used_;
  }
  int run_two() {
    overlaps_ = true;
    return run();
  }
  static bool comes_to(int threads, const std::function<int()>& step) {
    for (int i = 0; i < 20'000; ++i)
      if (step() == threads) return true;
    return false;
  }

  std::atomic<int> used_{0};
  std::atomic<bool> overlaps_{false};
  std::shared_ptr<MemoryBudget> memory_;
  std::unique_ptr<ElasticSession> session_;
};

TEST_F(Elastic, OnlyALoneRunOrAReservedOneTakesSeveralCores) {
  open(10 * kWeights);
  ASSERT_TRUE(comes_to(2, [&] { return run(); }));
  EXPECT_EQ(run(CoreUse::kOne), 1);
  EXPECT_EQ(run_two(), 1);
  EXPECT_EQ(run(CoreUse::kAll), 2);
}

TEST_F(Elastic, AWideStartGetsANarrowSessionUnderLoad) {
  open(10 * kWeights, ElasticSession::Start::kWide);
  EXPECT_EQ(run(), 2);
  EXPECT_TRUE(comes_to(1, [&] { return run_two(); }));
  session_.reset();
  EXPECT_EQ(memory_->taken(), 0U);
}

TEST_F(Elastic, TheCopyGivesWayToAnyOtherNeedOfMemory) {
  open(10 * kWeights);
  ASSERT_TRUE(comes_to(2, [&] { return run(); }));
  EXPECT_EQ(memory_->taken(), kWeights);
  EXPECT_TRUE(memory_->take(memory_->limit()));
  EXPECT_EQ(run(CoreUse::kAll), 1);
}

TEST_F(Elastic, ATightLimitGetsNoCopy) {
  open(4 * kWeights);
  for (int i = 0; i < 20; ++i) EXPECT_EQ(run(CoreUse::kAll), 1);
}

TEST_F(Elastic, ACopyMayGoWhileItRuns) {
  open(10 * kWeights);
  ASSERT_TRUE(comes_to(2, [&] { return run(); }));
  const auto keep_running = [&] { EXPECT_TRUE(comes_to(1, [&] { return run(CoreUse::kAll); })); };
  const std::jthread first(keep_running), second(keep_running);
  run(CoreUse::kAll);
  EXPECT_TRUE(session_->drop_copy());
}

}  // namespace
}  // namespace tideline::cores
