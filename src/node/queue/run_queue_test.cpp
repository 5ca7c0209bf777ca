#include "node/queue/run_queue.h"

#include <gtest/gtest.h>

#include "node/queue/simulated_engine.h"

namespace tideline::queue {
namespace {

using namespace std::chrono_literals;

TEST(RunTimeEstimates, IgnoreOneOutlierAndFollowAChange) {
  RunTimes times;
  const auto after = [&](Nanos time) {
    times.of(1000).add(time);
    return times.of(1000).estimate().typical;
  };
  EXPECT_EQ(after(900ms), 0ms);
  EXPECT_EQ(after(10ms), 10ms);
  EXPECT_EQ(after(10ms), 10ms);
  EXPECT_EQ(after(20ms), 10ms);
  EXPECT_EQ(after(20ms), 20ms);
  EXPECT_EQ(times.of(2000).estimate().typical, 0ms);
}

// A camera with a frame each second, beside a task that drops nothing and has a request every 100 ms.
class CameraBesideSensor : public testing::Test {
 protected:
  static constexpr std::uint64_t kCamera = 1, kSensor = 2;

  // Returns the camera's results.
  int run_for(Millis time, Millis frame_run, Millis sensor_run) {
    int results = 0;
    for (const Millis end = now() + time; now() < end; ++ticks_) {
      for (const auto& run : engine_.advance(now(), 10ms, 1)) results += run.payload == kCamera && !run.is_shed ? 1 : 0;
      if (ticks_ % 10 == 0 && sensor_run > 0ms) add(kSensor, sensor_run);
      if (ticks_ % 100 == 0) add(kCamera, frame_run);
    }
    return results;
  }

 private:
  Millis now() const { return ticks_ * 10ms; }
  void add(std::uint64_t task, Millis work) {
    const Job job{
        .deadline = virtual_time(now() + 500ms), .timeout = virtual_time(now() + 5s), .may_drop = task == kCamera, .task = task};
    engine_.add(now(), {task, {.job = job, .order = job.timeout}, work, task});
  }

  SimulatedEngine<std::uint64_t> engine_;
  int ticks_ = 0;
};

TEST_F(CameraBesideSensor, OneThatIsAlwaysLateKeepsItsResults) { EXPECT_GE(run_for(30s, 600ms, 10ms), 26); }

TEST_F(CameraBesideSensor, RunTimesFromAStallDoNotKeepItOffABusyNode) {
  run_for(5s, 900ms, 0ms);
  EXPECT_EQ(run_for(8s, 10ms, 110ms), 0);
  run_for(30s, 10ms, 100ms);
  EXPECT_GE(run_for(10s, 10ms, 100ms), 9);
}

TEST_F(CameraBesideSensor, ItReturnsAsSoonAsTheSensorsRunsShowThatAStallHasEnded) {
  run_for(5s, 900ms, 0ms);
  run_for(2s, 900ms, 900ms);
  // The sensor's backlog has its slow runs for five more seconds. The next probe would come after ten.
  EXPECT_GE(run_for(7s, 10ms, 100ms), 2);
}

// A connection hands over its next request only when the previous one has ended.
TEST(RunQueue, ASingleCallerJustAboveTheCapacityKeepsMostResults) {
  struct Outcome final : Waiter {
    void start(bool) override { has_started = true; }
    void shed() override {}
    bool has_started = false;
  };
  RunQueue queue(1);
  SteadyTime now = virtual_time(0ms);
  int results = 0;
  for (int n = 0; n < 100; ++n) {
    const SteadyTime sent = virtual_time(n * 526ms), timeout = sent + 900ms;
    now = std::max(now, sent);
    Outcome outcome;
    const auto ticket =
        queue.add(now, {.job = {.timeout = timeout, .run = {.typical = 600ms}, .task = 1}, .order = timeout}, outcome);
    queue.step(now);
    if (!outcome.has_started) continue;
    now = std::min(now + 600ms, timeout + 1ms);
    results += now <= timeout ? 1 : 0;
    queue.remove(now, ticket, now <= timeout);
  }
  EXPECT_GE(results, 70);
}

// Each task asks for 40 % of the node, for a minute. Returns each one's part of the node that gave results on time.
std::vector<double> parts_of(const std::vector<std::uint64_t>& callers, bool may_drop) {
  SimulatedEngine<std::pair<std::size_t, Millis>> engine;
  std::vector<double> parts(callers.size());
  for (std::size_t tick = 0; tick < 6000; ++tick) {
    const Millis now(10.0 * static_cast<double>(tick)), due = now + 300ms;
    for (const auto& run : engine.advance(now, 10ms, 1))
      if (!run.is_shed && now <= run.payload.second) parts[run.payload.first] += run.work / 60s;
    const std::size_t task = tick % 10;
    if (task >= callers.size()) continue;
    const Job job{.deadline = virtual_time(due), .timeout = virtual_time(due), .may_drop = may_drop, .task = task + 1};
    engine.add(now, {{task, due}, {.job = job, .order = job.timeout, .caller = callers[task]}, 40ms});
  }
  return parts;
}

TEST(UnreservedCapacity, IsDividedByCallerAndThenByTask) {
  for (const bool may_drop : {false, true}) {
    const std::vector<double> parts = parts_of({1, 2, 2, 2, 2, 2, 2}, may_drop);
    EXPECT_GE(parts[0], 0.95 * 0.4) << may_drop;
    for (std::size_t task = 1; task < parts.size(); ++task) EXPECT_NEAR(parts[task], 0.1, 0.02) << may_drop;
  }
}

TEST(UnreservedCapacity, TheLeastServedCallerIsPromotedFirst) {
  struct Ignored final : Waiter {
    void start(bool /*is_preemptible*/) override {}
    void shed() override {}
  } waiter;
  RunQueue queue(1);
  const auto add = [&](Millis now, std::uint64_t task, std::uint64_t caller) {
    return queue.add(virtual_time(now), {.job = {.standing = Standing::kBeyondShare, .task = task}, .caller = caller}, waiter);
  };
  const auto served = add(0s, 1, 1);
  queue.step(virtual_time(0s));
  queue.remove(virtual_time(1s), served, true);
  const auto greedy = add(1s, 2, 1), modest = add(1s, 3, 2);
  EXPECT_TRUE(queue.is_behind_another_caller(virtual_time(1s), greedy));
  EXPECT_FALSE(queue.is_behind_another_caller(virtual_time(1s), modest));
}

}  // namespace
}  // namespace tideline::queue
