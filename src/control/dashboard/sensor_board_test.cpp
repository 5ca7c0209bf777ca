// Every sensor has a row, those that need attention first, within the board's limits. Time is virtual.
#include "control/dashboard/sensor_board.h"

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "control/dashboard/limits.h"

namespace tideline::page {
namespace {

SteadyTime at_second(std::int64_t second) { return SteadyTime(std::chrono::seconds(second)); }

void report_level(SensorBoard& board, const std::string& sensor, double level, std::int64_t second) {
  const OutputArrays result{.named = {{.name = "level", .value = level, .is_alert = level > 5}}};
  board.see({.task = "pumps", .taken_ms = 1000 * second, .result = std::make_shared<ModelResult>(result), .sensor = sensor},
            {{.name = "level", .above = 5}}, at_second(second));
}

TEST(SensorBoard, AlertsComeFirstAndThenSilentSensors) {
  SensorBoard board;
  for (int second = 0; second < 60; ++second) {
    report_level(board, "a", second == 7 || second == 8 ? second : 1, second);
    if (second < 5) report_level(board, "b", 1, second);
    report_level(board, "c", 9, second);
  }
  nlohmann::json rows = board.list("", 10, at_second(60))["sensors"];
  EXPECT_EQ(rows[0]["sensor"], "c");
  EXPECT_EQ(rows[1]["state"], "silent");
  EXPECT_EQ(rows[2]["alerts"].dump(), R"([{"end_ms":9000,"peak":8.0,"start_ms":7000,"value":"level"}])");
  EXPECT_EQ(board.list("B", 10, at_second(60))["matches"], 1);
  EXPECT_EQ(board.summary(at_second(60))["silent"], 1);
  board.set_tasks({{"pumps", {.has_ended = true}}}, at_second(60));
  EXPECT_EQ(board.summary(at_second(60))["silent"], 0);
  board.set_tasks({}, at_second(60));
  EXPECT_TRUE(board.summary(at_second(60)).is_null());
}

TEST(SensorBoard, AFullBoardStillShowsANewAlert) {
  SensorBoard board;
  for (std::size_t i = 0; i <= kBoardSensorsMax; ++i) report_level(board, std::to_string(i), 1, 0);
  report_level(board, "late", 9, 0);
  nlohmann::json summary = board.summary(at_second(0));
  EXPECT_EQ(summary["count"], kBoardSensorsMax);
  EXPECT_EQ(summary["attention"][0]["sensor"], "late");
}

TEST(SensorCurve, KeepsASpikeForADay) {
  SensorCurve curve;
  for (std::int64_t second = 0; second < 86'400; ++second) curve.add(1000 * second, second == 3 ? 100.0F : 1.0F);
  EXPECT_LE(curve.points.size(), kCurvePointsMax);
  EXPECT_EQ(curve.points.front().high, 100);
}

}  // namespace
}  // namespace tideline::page
