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

}  // namespace
}  // namespace tideline::queue
