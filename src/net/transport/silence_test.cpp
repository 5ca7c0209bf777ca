// Goal: a peer that says nothing is given up after the periods that were said, and not for what its watcher missed itself.
// Method: a connection that only counts, and a clock of the test's own.
#include "net/transport/silence.h"

#include <gtest/gtest.h>

namespace tideline {
namespace {

using namespace std::chrono_literals;

class Counting : public Connection {
 public:
  Status send(ConstPieces, SteadyTime) override { return {}; }
  Status receive(Pieces, SteadyTime) override { return {}; }
  Result<std::size_t> receive_some(std::span<std::byte>, SteadyTime) override { return std::size_t{1}; }
  void shutdown() override {}
  void finish(SteadyTime) override {}
  bool ended() const override { return false; }
  std::string peer() const override { return "peer"; }
  ConnectionCounters counters() const override { return {.sent_bytes = 100}; }
  std::uint64_t arrived_bytes() const override { return arrived; }
  std::uint64_t arrived = 100;
};

class SilenceTest : public testing::Test {
 protected:
  // How many looks it takes, `apart` from each other, until the peer is given up; 0: not within 1000.
  int looks(std::chrono::milliseconds apart) {
    Silence silence(connection_, 250ms, 3, 0, now_);
    for (int look = 1; look <= 1000; ++look)
      if (silence.is_over(0, now_ += apart)) return look;
    return 0;
  }
  Counting connection_;
  SteadyTime now_{1h};
};

TEST_F(SilenceTest, ThreePeriodsAreEnough) {
  EXPECT_EQ(looks(250ms), 3);
  EXPECT_EQ(looks(450ms), 3);
  connection_.arrived = 99;
  EXPECT_EQ(looks(250ms), 20) << "the way may be full for five seconds";
}

TEST_F(SilenceTest, WhatTheWatcherSleptThroughDoesNotCount) {
  Silence silence(connection_, 250ms, 3, 0, now_);
  EXPECT_FALSE(silence.is_over(0, now_ += 250ms));
  EXPECT_FALSE(silence.is_over(0, now_ += 250ms));
  EXPECT_FALSE(silence.is_over(0, now_ += 1h)) << "the lid was closed";
  EXPECT_FALSE(silence.is_over(0, now_ += 250ms));
  EXPECT_FALSE(silence.is_over(0, now_ += 250ms));
  EXPECT_TRUE(silence.is_over(0, now_ += 250ms));
  // One that is never woken in time decides all the same.
  EXPECT_EQ(looks(600ms), Silence::kLateLooksMax + 3);
}

TEST_F(SilenceTest, WhileBytesMoveThereIsNone) {
  Silence silence(connection_, 250ms, 3, 0, now_);
  for (std::uint64_t moved = 1; moved < 100; ++moved) ASSERT_FALSE(silence.is_over(moved, now_ += 250ms));
}

}  // namespace
}  // namespace tideline
