#include "train/sensor/recording.h"

#include <fstream>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/platform/temp_folder.h"
#include "core/series/reading_parser.h"
#include "core/series/sensor_windows.h"

namespace tideline::train {
namespace {

TEST(Recording, CountsReadingsAsARunDoesAndNamesOmittedColumns) {
  std::string text = "epoch,level,flow,heat\n";
  for (int row = 0, time = 1'772'600'000; row < 400; ++row) {
    time += row <= 200 && row % 7 == 0 ? 36'000 : 600;
    text += fmt::format("{},{},{},5 C\n", time, row % 19, row < 120 ? "" : "1");
  }
  const TempFolder folder = TempFolder::make("recording").value();
  const std::string file = folder.path() + "/tank.csv";
  std::ofstream(file) << text;
  const Recording recording = read_recording(file, {}).value();
  EXPECT_EQ(recording.columns, "time: 'epoch'; not read: 'flow', 'heat'");

  for (const std::size_t length : {1U, 4U, 8U})
    for (const std::size_t hop : {1U, 3U, 11U}) {
      series::SensorWindows run({.length = length, .hop = hop}, recording.fields, {});
      ASSERT_TRUE(series::parse_readings(text, file, {.fields = recording.fields}, [&](const series::Reading& reading) {
        return run.add(reading, {}, [](const std::string&, const series::SampleWindow&) {});
      }));
      run.restart(false);
      EXPECT_THAT(recording.account(length, hop), testing::StartsWith(series::describe(run.counts())));
    }
  EXPECT_THAT(recording.account(8, 1), testing::HasSubstr("`gap: never`"));
  EXPECT_THAT(recording.account(4, 1), Not(testing::HasSubstr("`gap: never`")));
}

}  // namespace
}  // namespace tideline::train
