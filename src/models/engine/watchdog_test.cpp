// Goal: whatever is watched ends when it should, and watching costs nobody a wake-up. Method: real threads and the system's own
// count of how often one was woken.
#include "models/engine/watchdog.h"

#include <atomic>
#include <filesystem>
#include <fstream>
#include <set>
#include <string>
#include <thread>

#include <gtest/gtest.h>

namespace tideline {
namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

std::set<std::string> threads() {
  std::set<std::string> ids;
  for (const auto& entry : std::filesystem::directory_iterator("/proc/self/task")) ids.insert(entry.path().filename());
  return ids;
}

long times_asleep(const std::string& thread) {
  std::ifstream status("/proc/self/task/" + thread + "/status");
  const std::string key = "voluntary_ctxt_switches:";
  for (std::string line; std::getline(status, line);)
    if (line.starts_with(key)) return std::stol(line.substr(key.size()));
  return -1;
}

Watchdog::Reason reason_after(Watchdog& dog, std::optional<SteadyTime> deadline, const CancelToken* cancel) {
  std::atomic<int> stops = 0;
  Watchdog::Watch watch(dog, deadline, cancel, [&] { ++stops; });
  for (int i = 0; i < 1000 && stops == 0; ++i) std::this_thread::sleep_for(10ms);
  EXPECT_EQ(stops, 1);
  return watch.finish();
}

TEST(Watchdog, StopsAtTheDeadlineAndWhenCancelled) {
  Watchdog dog;
  EXPECT_EQ(reason_after(dog, Clock::now() + 30ms, nullptr), Watchdog::Reason::kDeadline);
  const CancelToken token;
  std::thread canceller([&] {
    std::this_thread::sleep_for(30ms);
    token.cancel();
  });
  EXPECT_EQ(reason_after(dog, std::nullopt, &token), Watchdog::Reason::kCancelled);
  canceller.join();
  // Also where one was over before, and nobody was watched for a while.
  std::this_thread::sleep_for(3 * Watchdog::kPollPeriod);
  EXPECT_EQ(reason_after(dog, Clock::now() + 30ms, nullptr), Watchdog::Reason::kDeadline);
}

// System: short runs one after the other, each watched, with time to fall asleep in between. Expectation: the thread wakes with
// its period and not for each of them.
TEST(Watchdog, ShortRunsDoNotWakeItsThread) {
  const std::set<std::string> before = threads();
  Watchdog dog;
  std::string own;
  for (const std::string& id : threads())
    if (!before.contains(id)) own = id;
  ASSERT_FALSE(own.empty());
  const CancelToken token;
  const auto start = Clock::now();
  const long asleep = times_asleep(own);
  for (int i = 0; i < 1000; ++i) {
    {
      const Watchdog::Watch watch(dog, Clock::now() + 1s, &token, [] {});
    }
    std::this_thread::sleep_for(200us);
  }
  const auto periods = (Clock::now() - start) / Watchdog::kPollPeriod;
  EXPECT_LT(times_asleep(own) - asleep, 2 * periods + 10);
}

}  // namespace
}  // namespace tideline
