// Goal: a stream drops what its rule says and nothing else, keeps the order, ends when it should, and its first error is the one
// that is told. Method: the source under a clock that the test turns; the threads with a route that answers at once or in the
// order that the test wants.

#include <gtest/gtest.h>

#include "runtime/pipeline/stream.h"

namespace tideline {
namespace {

constexpr SteadyTime kStart{};
SteadyTime at(int milliseconds) { return kStart + std::chrono::milliseconds(milliseconds); }

// A route that takes one frame at a time for `service` ms: the numbers of the frames it serves until the source is over.
std::vector<std::uint64_t> served(StreamSource& source, int service) {
  std::vector<std::uint64_t> numbers;
  int now = 0;
  for (int turns = 0; turns < 1000 && !source.over(at(now)); ++turns) {
    if (const auto frame = source.take(at(now))) {
      numbers.push_back(frame->number);
      now += service;
    } else if (const auto due = source.next_due()) {
      now = static_cast<int>(std::chrono::duration_cast<std::chrono::milliseconds>(*due - kStart).count());
    }
  }
  return numbers;
}

TEST(StreamSourceTest, WithoutARateAFrameIsThereWhenever) {
  StreamSource source({.frames = 3}, kStart);
  EXPECT_EQ(served(source, 7), (std::vector<std::uint64_t>{0, 1, 2}));
  EXPECT_EQ(source.dropped(), 0u);
  StreamSource timed({.duration = std::chrono::milliseconds(20)}, kStart);
  EXPECT_EQ(served(timed, 7), (std::vector<std::uint64_t>{0, 1, 2}));
}

TEST(StreamSourceTest, ASlowSourceIsServedAsItComes) {
  StreamSource source({.rate_per_s = 100, .drop = DropRule::kOldest, .frames = 4}, kStart);
  EXPECT_EQ(served(source, 3), (std::vector<std::uint64_t>{0, 1, 2, 3}));
  EXPECT_EQ(source.dropped(), 0u);
}

TEST(StreamSourceTest, FramesMayComeUnevenly) {
  int n = 0;
  StreamSource source({.rate_per_s = 100, .gap = [&] { return std::chrono::milliseconds(++n); }, .frames = 4}, kStart);
  std::vector<SteadyTime> arrived;
  while (const auto due = source.next_due()) arrived.push_back(source.take(*due)->arrived);
  using namespace std::chrono_literals;
  EXPECT_EQ(arrived, (std::vector<SteadyTime>{kStart, kStart + 1ms, kStart + 3ms, kStart + 6ms}));
}

TEST(StreamSourceTest, AFastSourceWaitsWithoutARule) {
  // Every 10 ms, served in 25: all of them, and each says when it arose.
  StreamSource source({.rate_per_s = 100, .frames = 4}, kStart);
  for (int i = 0; i < 4; ++i) {
    const auto frame = source.take(at(25 * i));
    ASSERT_TRUE(frame) << i;
    EXPECT_EQ(frame->number, static_cast<std::uint64_t>(i));
    EXPECT_EQ(frame->arrived, at(10 * i));
  }
  EXPECT_TRUE(source.over(at(100)));
  EXPECT_EQ(source.dropped(), 0u);
}

TEST(StreamSourceTest, DropOldestKeepsTheFreshest) {
  // Frames arise at 0, 10, .., 90; the route takes one at 0, 25, 50, 75, 100.
  StreamSource source({.rate_per_s = 100, .drop = DropRule::kOldest, .waiting_max = 1, .frames = 10}, kStart);
  EXPECT_EQ(served(source, 25), (std::vector<std::uint64_t>{0, 2, 5, 7, 9}));
  EXPECT_EQ(source.dropped(), 5u);
  StreamSource roomy({.rate_per_s = 100, .drop = DropRule::kOldest, .waiting_max = 2, .frames = 10}, kStart);
  EXPECT_EQ(served(roomy, 25), (std::vector<std::uint64_t>{0, 1, 4, 6, 8, 9}));
  EXPECT_EQ(roomy.dropped(), 4u);
}

TEST(StreamSourceTest, DropNewestServesWhatWaits) {
  StreamSource source({.rate_per_s = 100, .drop = DropRule::kNewest, .waiting_max = 1, .frames = 10}, kStart);
  EXPECT_EQ(served(source, 25), (std::vector<std::uint64_t>{0, 1, 3, 6, 8}));
  EXPECT_EQ(source.dropped(), 5u);
}

TEST(StreamSourceTest, NothingArisesAfterTheEnd) {
  StreamSource source({.rate_per_s = 100, .drop = DropRule::kOldest, .duration = std::chrono::milliseconds(35)}, kStart);
  EXPECT_EQ(served(source, 1), (std::vector<std::uint64_t>{0, 1, 2, 3}));
  EXPECT_FALSE(source.next_due());
  EXPECT_FALSE(source.take(at(1'000'000)));
  EXPECT_EQ(source.dropped(), 0u);
}

TEST(StreamSourceTest, ARateOfNearlyNeverOverflowsNothing) {
  StreamSource source({.rate_per_s = 1e-9}, kStart);
  EXPECT_TRUE(source.take(at(0)));
  EXPECT_FALSE(source.take(at(1000)));
  EXPECT_GT(*source.next_due(), at(1'000'000'000));
}

TEST(InOrderTest, WaitsForTheFirst) {
  InOrder<int> order;
  order.put(2, 20);
  order.put(1, 10);
  EXPECT_FALSE(order.next());
  order.put(0, 0);
  EXPECT_EQ(order.next(), 0);
  EXPECT_EQ(order.next(), 10);
  EXPECT_EQ(order.next(), 20);
  EXPECT_FALSE(order.next());
}

TEST(DropRuleTest, Names) {
  EXPECT_EQ(*drop_rule_from("oldest"), DropRule::kOldest);
  EXPECT_EQ(drop_rule_from("latest").error().code, ErrorCode::kInvalidArgument);
}

}  // namespace
}  // namespace tideline
