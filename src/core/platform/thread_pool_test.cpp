#include "core/platform/thread_pool.h"

#include <atomic>
#include <future>
#include <latch>
#include <vector>

#include <gtest/gtest.h>

#include "core/platform/no_threads.h"

namespace tideline {
namespace {

TEST(ThreadPool, EachJobRunsOnceOnABoundedNumberOfThreads) {
  std::vector<std::atomic<int>> done(100);
  std::atomic<int> running{0}, most{0};
  {
    ThreadPool pool(4);
    for (auto& count : done)
      ASSERT_TRUE(pool.post([&] {
        most = std::max<int>(most, ++running);
        std::this_thread::sleep_for(std::chrono::milliseconds(1));
        --running;
        ++count;
      }));
  }
  for (const auto& count : done) EXPECT_EQ(count, 1);
  EXPECT_LE(most, 4);
}

TEST(ThreadPool, ATrickleOfJobsDoesNotKeepTheThreadsOfABurst) {
  constexpr int kBurst = 30;
  std::latch all_run(kBurst + 1);
  ThreadPool pool;
  for (int i = 0; i < kBurst; ++i) ASSERT_TRUE(pool.post([&] { all_run.arrive_and_wait(); }));
  all_run.arrive_and_wait();
  for (int i = 0; i < 6000 && pool.threads() > 4; ++i) {
    ASSERT_TRUE(pool.post([] {}));
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
  EXPECT_LE(pool.threads(), 4U);
}

TEST(ThreadPool, PostingDoesNotWaitForAJob) {
  std::atomic<bool> may_end{false};
  ThreadPool pool(1);
  ASSERT_TRUE(pool.post([&] {
    while (!may_end) std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }));
  // Otherwise the test would never come here.
  ASSERT_TRUE(pool.post([] {}));
  may_end = true;
}

TEST(ThreadPool, WithoutThreadsAJobIsRefused) {
  ThreadPool pool(2);
  std::atomic<int> done{0};
  {
    const NoThreads none;
    EXPECT_FALSE(pool.post([&] { ++done; }));
  }
  EXPECT_TRUE(pool.post([&] { done += 10; })) << "once there are threads again";
  while (done == 0) std::this_thread::sleep_for(std::chrono::milliseconds(1));
  EXPECT_EQ(done, 10) << "what was refused is not done later";
}

TEST(ThreadPool, ABlockedJobDoesNotDelayATimedOne) {
  std::promise<SteadyTime> ran;
  const std::shared_future<SteadyTime> when = ran.get_future().share();
  const SteadyTime at = std::chrono::steady_clock::now() + std::chrono::milliseconds(20);
  ThreadPool pool;
  ASSERT_TRUE(pool.post([&] { ran.set_value(std::chrono::steady_clock::now()); }, at));
  ASSERT_TRUE(pool.post([when] { when.wait(); }));
  EXPECT_GE(when.get(), at);
}

TEST(ThreadPool, FinishDropsJobsOfTheFutureAndRefusesNewOnes) {
  std::atomic<int> done{0};
  ThreadPool pool;
  ASSERT_TRUE(pool.post([&] { done += 10; }, std::chrono::steady_clock::now() + std::chrono::hours(1)));
  ASSERT_TRUE(pool.post([&] { ++done; }));
  pool.finish();
  EXPECT_FALSE(pool.post([&] { done += 100; }));
  EXPECT_EQ(done, 1);
}

}  // namespace
}  // namespace tideline
