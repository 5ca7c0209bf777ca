// Goal: every request of every source is sent once, when it is due and not before, with no more under way than allowed; threads
// grow with what is under way and not with sources. Method: sources of known rates whose requests take known times; counted.
#include "control/tasks/send_pool.h"

#include <atomic>
#include <set>

#include <gtest/gtest.h>

#include "core/platform/no_threads.h"

namespace tideline::fleet {
namespace {

using namespace std::chrono_literals;

SteadyTime now() { return std::chrono::steady_clock::now(); }

TEST(SendPool, EveryRequestOnceAndNoneEarly) {
  SendPool pool;
  std::mutex mutex;
  std::vector<std::set<std::uint64_t>> sent(50);
  std::vector<std::shared_ptr<SendPool::Stream>> streams;
  bool is_early = false;
  for (std::size_t n = 0; n < sent.size(); ++n) {
    auto stream = pool.start({.options = {.rate_per_s = 100, .frames = 20},
                              .begin = now() + std::chrono::milliseconds(n),
                              .in_flight = 4,
                              .send = [&, n](const StreamFrame& frame) {
                                const std::lock_guard lock(mutex);
                                is_early = is_early || frame.arrived > now();
                                EXPECT_TRUE(sent[n].insert(frame.number).second);
                              }});
    ASSERT_TRUE(stream);
    streams.push_back(*stream);
  }
  for (const auto& stream : streams) pool.wait(*stream);
  for (const auto& numbers : sent) EXPECT_EQ(numbers.size(), 20u);
  EXPECT_FALSE(is_early);
}

TEST(SendPool, NoMoreUnderWayThanAllowedAndTheRestWaits) {
  SendPool pool;
  std::atomic<int> under_way{0}, most{0}, done{0};
  const auto stream =
      pool.start({.options = {.rate_per_s = 1000, .frames = 30}, .begin = now(), .in_flight = 3, .send = [&](const StreamFrame&) {
                    most = std::max<int>(most, ++under_way);
                    std::this_thread::sleep_for(5ms);
                    --under_way;
                    ++done;
                  }});
  ASSERT_TRUE(stream);
  pool.wait(**stream);
  EXPECT_EQ(done, 30);
  EXPECT_EQ(most, 3);
}

TEST(SendPool, WhatTheRuleDropsIsTold) {
  SendPool pool;
  std::atomic<std::uint64_t> sent{0}, dropped{0};
  const auto stream = pool.start({.options = {.rate_per_s = 1000, .drop = DropRule::kOldest, .frames = 100},
                                  .begin = now(),
                                  .in_flight = 1,
                                  .send =
                                      [&](const StreamFrame&) {
                                        ++sent;
                                        std::this_thread::sleep_for(10ms);
                                      },
                                  .dropped = [&](std::uint64_t count) { dropped += count; }});
  ASSERT_TRUE(stream);
  pool.wait(**stream);
  EXPECT_EQ(sent + dropped, 100u);
  EXPECT_GT(dropped, 0u);
}

TEST(SendPool, ManyIdleSourcesTakeFewThreads) {
  SendPool pool;
  std::atomic<int> sent{0};
  std::vector<std::shared_ptr<SendPool::Stream>> streams;
  for (int n = 0; n < 1000; ++n) {
    auto stream = pool.start({.options = {.rate_per_s = 1.0 / 3600, .frames = 2},
                              .begin = now() + std::chrono::milliseconds(n / 10),
                              .in_flight = 2,
                              .send = [&](const StreamFrame&) { ++sent; }});
    ASSERT_TRUE(stream);
    streams.push_back(*stream);
  }
  while (sent < 1000) std::this_thread::sleep_for(1ms);
  EXPECT_LT(pool.threads(), 50u);
  for (const auto& stream : streams) pool.stop(*stream);
  for (const auto& stream : streams) pool.wait(*stream);
}

TEST(SendPool, WithoutAThreadNothingIsBegun) {
  SendPool pool;
  {
    const NoThreads none;
    const auto refused = pool.start({.options = {.rate_per_s = 1}, .begin = now(), .send = [](const StreamFrame&) {}});
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().code, ErrorCode::kOverloaded);
  }
  EXPECT_TRUE(pool.start({.options = {.rate_per_s = 1}, .begin = now(), .send = [](const StreamFrame&) {}}));
}

TEST(SendPool, RequestsMayComeByThemselves) {
  SendPool pool;
  const auto gate = std::make_shared<Gate>(std::nullopt, 2);
  const auto stream = pool.start({.options = {}, .begin = {}, .send = {}, .gate = gate});
  ASSERT_TRUE(stream);
  EXPECT_EQ(pool.threads(), 0U);
  auto first = gate->enter(), second = gate->enter(), third = gate->enter();
  ASSERT_TRUE(first && second && third);
  EXPECT_EQ(second->request().number, 1U);
  EXPECT_FALSE(second->is_one_too_many());
  EXPECT_TRUE(third->is_one_too_many());
  third.reset();
  first.reset();
  EXPECT_FALSE(gate->enter()->is_one_too_many());
  pool.stop(**stream);
  EXPECT_FALSE(gate->enter());
  // Who waits for the end waits for what is under way.
  std::atomic<bool> is_over = false;
  std::thread waiting([&] {
    pool.wait(**stream);
    EXPECT_TRUE(is_over);
  });
  std::this_thread::sleep_for(std::chrono::milliseconds(20));
  is_over = true;
  second.reset();
  waiting.join();
}

TEST(SendPool, AGateClosesWhenItsTimeIsOver) {
  SendPool pool;
  const auto gate = std::make_shared<Gate>(std::chrono::steady_clock::now() + std::chrono::milliseconds(20), 2);
  const auto stream = pool.start({.options = {}, .begin = {}, .send = {}, .gate = gate});
  pool.wait(**stream);
  EXPECT_FALSE(gate->enter());
}

}  // namespace
}  // namespace tideline::fleet
