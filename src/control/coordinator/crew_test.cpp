// Goal: whatever is given to a crew is done once, some of it at the same time, and whoever gives it does not wait; where the
// system gives no threads, whoever wants one is told so, and the program lives. Method: counted; core/platform/no_threads.h.
#include "control/coordinator/crew.h"

#include <atomic>

#include <gtest/gtest.h>

#include "control/coordinator/node_watch.h"
#include "core/platform/no_threads.h"
#include "planning/fleet/test_site.h"

namespace tideline::fleet {
namespace {

TEST(Crew, EachPieceOnceAndSomeAtTheSameTime) {
  std::vector<std::atomic<int>> done(100);
  std::atomic<int> under_way{0}, most{0};
  {
    Crew crew(4);
    for (auto& count : done)
      ASSERT_TRUE(crew.take([&] {
        most = std::max<int>(most, ++under_way);
        std::this_thread::sleep_for(std::chrono::milliseconds(1));
        --under_way;
        ++count;
      }));
  }
  for (const auto& count : done) EXPECT_EQ(count, 1);
  EXPECT_LE(most, 4);
}

TEST(Crew, WhoGivesWorkDoesNotWaitForIt) {
  std::atomic<bool> may_end{false};
  Crew crew(1);
  ASSERT_TRUE(crew.take([&] {
    while (!may_end) std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }));
  // Otherwise the test would never come here.
  ASSERT_TRUE(crew.take([] {}));
  may_end = true;
}

TEST(Crew, WithoutThreadsItSaysSo) {
  Crew crew(2);
  std::atomic<int> done{0};
  {
    const NoThreads none;
    EXPECT_FALSE(crew.take([&] { ++done; }));
  }
  EXPECT_TRUE(crew.take([&] { done += 10; })) << "once there are threads again";
  while (done == 0) std::this_thread::sleep_for(std::chrono::milliseconds(1));
  EXPECT_EQ(done, 10) << "what was refused is not done later";
}

TEST(NoThreads, NobodyIsWatched) {
  const auto transport = make_loopback_transport();
  NodeWatch watch(*transport, *parse_cluster(kSite, "site.yaml"));
  {
    const NoThreads none;
    const Status added = watch.add({.source = 0, .node = 0});
    ASSERT_FALSE(added);
    EXPECT_EQ(added.error().code, ErrorCode::kOverloaded);
  }
  EXPECT_TRUE(watch.add({.source = 0, .node = 0})) << "once there are threads again";
}

}  // namespace
}  // namespace tideline::fleet
