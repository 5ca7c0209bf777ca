#include "control/coordinator/task_traffic.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace tideline::fleet {
namespace {

TEST(TaskTraffic, EachRouteOfADividedTaskMeasuresItsGateway) {
  TaskTraffic traffic;
  traffic.expect({{"gateway", {.is_last = true, .by_route = {{{"", true}, Millis(200)}, {{"bottleneck", false}, Millis(100)}}}}});
  RunAnswer result{.outputs = {}, .stages = {{.node = "gateway", .compute = Millis(400)}}};
  traffic.answered(Millis(0), Millis(1000), result);
  result.origin.variant = "bottleneck";
  result.stages.push_back({.node = "server", .compute = Millis(10)});
  traffic.answered(Millis(0), Millis(1000), result);
  EXPECT_THAT(traffic.take_samples(),
              testing::ElementsAre(testing::Field(&adapt::Sample::value, 2), testing::Field(&adapt::Sample::value, 4)));
}

}  // namespace
}  // namespace tideline::fleet
