#include "models/cores/thread_choice.h"

#include <algorithm>
#include <functional>

#include <gtest/gtest.h>

#include "models/cores/occupancy.h"

namespace tideline::cores {
namespace {

using namespace std::chrono_literals;

// Returns how many of the runs took each number of threads.
std::map<int, int> play(ThreadChoice& choice, int runs, const std::function<double(int)>& speed_up, Bytes bytes = 1000) {
  std::map<int, int> counts;
  for (int i = 0; i < runs; ++i) {
    const int threads = choice.prefers_wide(bytes) ? choice.threads() : 1;
    choice.add(bytes, threads, std::chrono::duration_cast<Nanos>(100ms / (threads == 1 ? 1 : speed_up(threads))));
    ++counts[threads];
  }
  return counts;
}

TEST(ThreadChoice, SettlesOnTheFewestThreadsThatKeepTheSpeed) {
  for (const int useful : {2, 4, 8, 16, 32}) {
    ThreadChoice choice(32);
    EXPECT_GE(play(choice, 100, [&](int threads) { return 1 + 0.4 * std::min(threads, useful); })[useful], 75) << useful;
  }
}

TEST(ThreadChoice, DoesNotTryANumberThatCannotMatch) {
  ThreadChoice choice(4);
  EXPECT_EQ(play(choice, 100, [](int) { return 3; }), (std::map<int, int>{{1, 3}, {4, 97}}));
}

TEST(ThreadChoice, LeavesCoresToANeighbourAndTakesThemBack) {
  ThreadChoice choice(8);
  EXPECT_GE(play(choice, 1000, [](int) { return 0.7; })[1], 940);
  const auto linear = [](int threads) { return threads; };
  play(choice, 1300, linear);
  EXPECT_EQ(play(choice, 100, linear)[8], 100);
}

TEST(ThreadChoice, JudgesEachSizeOfInputApart) {
  ThreadChoice choice(2);
  EXPECT_GE(play(
                choice, 100, [](int) { return 1; }, 10)[1],
            75);
  EXPECT_EQ(play(
                choice, 100, [](int) { return 2; }, 10'000)[2],
            97);
}

TEST(Occupancy, RemembersAnOverlapForEightRunsOrUntilAPause) {
  for (const auto& [gap, crowded] : {std::pair{10ms, 7}, std::pair{2000ms, 0}}) {
    Occupancy occupancy;
    SteadyTime now;
    const Occupancy::Run first = occupancy.begin(now), second = occupancy.begin(now);
    EXPECT_FALSE(occupancy.end(now, first));
    EXPECT_FALSE(occupancy.end(now, second));
    for (int i = 0; i < 10; ++i) {
      const Occupancy::Run run = occupancy.begin(now += gap);
      EXPECT_EQ(run.recent_peak, i < crowded ? 2 : 1);
      EXPECT_TRUE(occupancy.end(now, run));
    }
  }
}

}  // namespace
}  // namespace tideline::cores
