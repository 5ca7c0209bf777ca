// Every sensor has a row, those that need attention first, within the board's limits. Time is virtual.
#include "control/dashboard/sensor_board.h"

#include <cstdlib>
#include <filesystem>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "control/dashboard/limits.h"
#include "control/dashboard/sensor_history.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "runtime/alarms/alarm_step.h"

namespace tideline::page {
namespace {

SteadyTime at_second(std::int64_t second) { return SteadyTime(std::chrono::seconds(second)); }

// A board behind the alarms, as in a site.
struct Board : SensorBoard {
  alarms::AlarmStep step{[](const answers::Event&) {}, ""};
  void report(answers::Event event, const std::vector<ValueSection>& sections, SteadyTime now) {
    step.see(
        event, {.scoring = {sections, 4}}, [&](const answers::Event& seen) { see(seen, sections, now); }, now);
  }
};

void report_level(Board& board, const std::string& sensor, double level, std::int64_t second) {
  const OutputArrays result{.named = {{.name = "level", .value = level, .is_alert = level > 5}}};
  board.report({.task = "pumps", .taken_ms = 1000 * second, .result = std::make_shared<ModelResult>(result), .sensor = sensor},
               {{.name = "level", .above = 5}}, at_second(second));
}

TEST(SensorBoard, AlertsComeFirstAndThenSilentSensors) {
  Board board;
  for (int second = 0; second < 60; ++second) {
    report_level(board, "a", second == 7 || second == 8 ? second : 1, second);
    if (second < 5) report_level(board, "b", 1, second);
    report_level(board, "c", 9, second);
  }
  nlohmann::json rows = board.list("", 10, at_second(60))["sensors"];
  EXPECT_EQ(rows[0]["sensor"], "c");
  EXPECT_EQ(rows[1]["state"], "silent");
  EXPECT_EQ(rows[2]["alerts"].dump(), R"([{"end_ms":10000,"peak":8.0,"start_ms":7000,"value":"level"}])");
  EXPECT_EQ(board.list("B", 10, at_second(60))["matches"], 1);
  EXPECT_EQ(board.summary(at_second(60))["silent"], 1);
  board.set_tasks({{"pumps", {.has_ended = true}}}, at_second(60));
  EXPECT_EQ(board.summary(at_second(60))["silent"], 0);
  board.set_tasks({}, at_second(60));
  EXPECT_TRUE(board.summary(at_second(60)).is_null());
}

TEST(SensorBoard, ATaskWithoutAResultHasARowUntilItsFirstSensorHasOne) {
  SensorBoard board;
  answers::Event notice{.task = "pumps"};
  notice.is_notice = notice.is_of_readings = true;
  notice.alarms = {{.kind = answers::Alarm::Kind::kSilent, .text = "not checked"}};
  board.see(notice, {}, at_second(1));
  EXPECT_EQ(board.list("", 1, at_second(1))["sensors"][0]["unchecked"], "not checked");
  notice.alarms.clear();
  board.see(notice, {}, at_second(2));
  EXPECT_TRUE(board.summary(at_second(2)).is_null());
}

TEST(SensorBoard, PlotsTheFieldOfTheLatestAlertAndStoresItsReason) {
  Board board;
  const auto report = [&](double score, double heat, std::int64_t second) {
    const AlertReason reason{.field = "heat", .check = "level", .value = heat, .low = 10, .high = 30};
    const OutputArrays result{.named = {{.name = "anomaly", .value = score, .is_alert = score > 1, .reason = reason}},
                              .readings = {{"flow", 5}, {"heat", heat}}};
    board.report({.task = "pumps", .taken_ms = 1000 * second, .result = std::make_shared<ModelResult>(result)},
                 {{.name = "anomaly", .above = 1}}, at_second(second));
    return board.list("", 1, at_second(second))["sensors"][0];
  };
  EXPECT_FALSE(report(0.5, 25, 1).contains("reading"));
  report(3, 50, 2);
  nlohmann::json row = report(2, 40, 3);
  EXPECT_EQ(row["readings"].size(), 2U);
  EXPECT_EQ(row["values"][0]["reason"]["text"], "heat is 40; normal is 10 to 30");
  EXPECT_EQ(row["alerts"][0]["reason"]["value"], 50);
  EXPECT_EQ(row["reading"].dump(), R"({"above":30.0,"below":10.0,"curve":[[1000,25.0,25.0],[2000,50.0,50.0],[3000,40.0,40.0]],)"
                                   R"("name":"heat","value":40.0})");
  const SensorBoard::Key key{"pumps", "", ""};
  SensorBoard restored;
  ASSERT_TRUE(restored.restore(key, board.record(key, at_second(3), 3000), at_second(3), 3000));
  // Only the plotted field is stored.
  row["readings"].erase(0);
  EXPECT_EQ(restored.list("", 1, at_second(3))["sensors"][0], row);
  EXPECT_EQ(report(0.5, 25, 4)["state"], "alert");
  const nlohmann::json calm = report(0.5, 25, 5);
  EXPECT_FALSE(calm["values"][0].contains("reason"));
  EXPECT_EQ(calm["reading"]["value"], 25);
}

TEST(SensorBoard, EachAlertHasThePeakOfItsOwnFieldAndEndsWhenItIsAccepted) {
  Board board;
  const std::vector<ValueSection> sections{{.name = "anomaly", .above = 1}};
  const auto report = [&](double flow, double heat, std::int64_t second) {
    const alarms::Scoring scoring{sections, 4, {{flow, {"flow", "level", 52, 40, 51}}, {heat, {"heat", "level", 150, 10, 30}}}};
    const OutputArrays result{
        .named = {{.name = "anomaly", .value = heat, .is_alert = true, .reason = scoring.fields[1].reason}}};
    answers::Event event{.task = "pumps", .taken_ms = 1000 * second, .result = std::make_shared<ModelResult>(result)};
    board.step.see(
        event, {scoring}, [&](const answers::Event& seen) { board.see(seen, sections, at_second(second)); }, at_second(second));
  };
  const auto row = [&] { return board.list("", 1, at_second(3))["sensors"][0]; };
  report(1.5, 40, 1);
  report(1.75, 51, 2);
  EXPECT_EQ(row()["alerts"][0]["peak"], 1.75);
  EXPECT_EQ(row()["alerts"][1]["peak"], 51);
  board.end_alerts("pumps", "", {1000});
  EXPECT_EQ(row()["state"], "normal");
  report(1.5, 40, 3);
  EXPECT_EQ(row()["state"], "alert");
  EXPECT_EQ(row()["alerts"].size(), 2U);
  EXPECT_FALSE(row()["alerts"][0].contains("end_ms"));
}

TEST(SensorBoard, ADeadSensorStaysSilentUntilItIsForgotten) {
  Board board;
  std::size_t notices = 0;
  alarms::AlarmStep step([&](const answers::Event& notice) { notices += notice.alarms.size(); }, "");
  step.expect("pumps", "gateway", true, at_second(0));
  report_level(board, "a", 1, 0);
  for (const std::int64_t day : {1, 30, 60}) {
    step.tick(at_second(day * 86'400));
    board.set_tasks({{"pumps", {}}}, at_second(day * 86'400));
    EXPECT_EQ(board.summary(at_second(day * 86'400))["silent"], 1);
  }
  EXPECT_EQ(notices, 3U);
}

TEST(SensorBoard, AFullBoardStillShowsANewAlert) {
  Board board;
  for (std::size_t i = 0; i <= kBoardSensorsMax; ++i) report_level(board, std::to_string(i), 1, 0);
  report_level(board, "late", 9, 0);
  nlohmann::json summary = board.summary(at_second(0));
  EXPECT_EQ(summary["count"], kBoardSensorsMax);
  EXPECT_EQ(summary["attention"][0]["sensor"], "late");
}

TEST(SensorBoard, ARestoredRowKeepsItsHistoryAndItsInterval) {
  constexpr std::int64_t kDay = 86'400;
  Board before, after;
  for (int second = 0; second < 1000; ++second) report_level(before, "a", second % 300 == 7 ? 9.5 : 0.1, second);
  const SensorBoard::Key key{"pumps", "", "a"};
  // A day later, after a reboot.
  ASSERT_TRUE(after.restore(key, before.record(key, at_second(1000), 0), at_second(5), 1000 * kDay));
  EXPECT_EQ(after.list("", 1, at_second(5)), before.list("", 1, at_second(1000 + kDay)));
  EXPECT_EQ(after.summary(at_second(5))["silent"], 1);
  report_level(after, "a", 1, 5);
  report_level(after, "a", 1, 6);
  EXPECT_EQ(after.summary(at_second(36))["silent"], 0);
  EXPECT_EQ(after.summary(at_second(37))["silent"], 1);
}

TEST(SensorBoard, AStepOfTheClockDeletesNoRowAndNoCurve) {
  Board before, after;
  for (int second = 100; second < 110; ++second) report_level(before, "a", 1, second);
  const SensorBoard::Key key{"pumps", "", "a"};
  ASSERT_TRUE(after.restore(key, before.record(key, at_second(110), 0), at_second(5), 1'800'000'000'000));
  after.set_tasks({{"pumps", {}}}, at_second(5));
  report_level(after, "a", 1, 6);
  EXPECT_EQ(after.list("", 1, at_second(6))["sensors"][0]["values"][0]["curve"].size(), 11U);
}

TEST(SensorHistory, SavesAlertsAtOnceAndHealsAfterDamage) {
  const TempFolder folder = TempFolder::make("tideline-test").value();
  const std::string disk = folder.path() + "/disk", file = disk + "/sensors";
  const auto after_a_crash = [&] {
    const TempFolder copy = TempFolder::make("tideline-test").value();
    std::filesystem::copy(disk, copy.path());
    SensorBoard restored;
    const SensorHistory history(copy.path() + "/sensors", restored);
    return restored.summary(at_second(0));
  };
  constexpr std::chrono::years kNever{100};
  Board board;
  SensorHistory history(file, board);
  report_level(board, "a", 1, 0);
  history.save(kNever);  // fails: there is no such folder
  ASSERT_TRUE(make_folders(disk));
  ASSERT_TRUE(write_file_atomic(file, std::string("SQLite format 3") + std::string(5000, '\0')));
  history.save(kNever);
  EXPECT_EQ(after_a_crash()["count"], 1);
  report_level(board, "a", 9, 0);
  history.save(kNever);
  EXPECT_EQ(after_a_crash()["alert"], 1);
  board.set_tasks({}, at_second(60));
  history.save(kNever);
  EXPECT_TRUE(after_a_crash().is_null());
}

TEST(SensorHistory, Version1StillOpens) {
  const TempFolder folder = TempFolder::make("tideline-test").value();
  std::filesystem::copy(std::string(std::getenv("TIDELINE_SOURCE_DIR")) + "/tests/stored/sensors-1.sqlite", folder.path());
  Board board;
  const SensorHistory history(folder.path() + "/sensors-1.sqlite", board);
  nlohmann::json rows = board.list("", 10, std::chrono::steady_clock::now() + std::chrono::days(1))["sensors"];
  EXPECT_EQ(rows[0]["sensor"], "west");
  EXPECT_EQ(rows[0]["values"][0]["above"], 5);
  EXPECT_EQ(rows[1]["state"], "silent");
  EXPECT_EQ(rows[1]["alerts"][0]["peak"], 8);
  EXPECT_EQ(rows[1]["values"][0]["curve"].size(), 3U);
}

TEST(SensorCurve, KeepsASpikeForADay) {
  SensorCurve curve;
  for (std::int64_t second = 0; second < 86'400; ++second) curve.add(1000 * second, second == 3 ? 100.0F : 1.0F);
  EXPECT_LE(curve.points.size(), kCurvePointsMax);
  EXPECT_EQ(curve.points.front().high, 100);
}

}  // namespace
}  // namespace tideline::page
