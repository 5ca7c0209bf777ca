#include "control/watch/site.h"

#include <cstdlib>
#include <filesystem>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/platform/environment.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"

namespace tideline::watch {
namespace {

using testing::HasSubstr;
using testing::Not;

TEST(WatchSite, SecretsMoveIntoVariablesThatExpandToTheSameAddress) {
  ::setenv("WATCH_TEST_PIN", "pin", 1);
  const struct {
    const char *given, *written, *expanded;
  } cases[] = {
      {"rtsp://me:s3cret@192.0.2.30/live", "rtsp://me:${T_PASSWORD}@192.0.2.30/live", "rtsp://me:s3cret@192.0.2.30/live"},
      {"rtsp://me:p@s/s#%41%@192.0.2.30/a?channel=1", "rtsp://me:${T_PASSWORD}@192.0.2.30/a?channel=1",
       "rtsp://me:p%40s%2Fs%23A%25@192.0.2.30/a?channel=1"},
      {"http://192.0.2.30/snap?u=me&p=s3cret", "${T_URL}", "http://192.0.2.30/snap?u=me&p=s3cret"},
      {"rtsp://192.0.2.30/user=me_password=s3cret_channel=1", "${T_URL}", "rtsp://192.0.2.30/user=me_password=s3cret_channel=1"},
      {"rtsp://token@192.0.2.30/live", "${T_URL}", "rtsp://token:@192.0.2.30/live"},
      {"rtsp://me:half${WATCH_TEST_PIN}@192.0.2.30/live", "${T_URL}", "rtsp://me:halfpin@192.0.2.30/live"},
      {"rtsp://me:${WATCH_TEST_PIN}@192.0.2.30/a?channel=1&subtype=0", nullptr, "rtsp://me:pin@192.0.2.30/a?channel=1&subtype=0"},
      {"http://192.0.2.30/snap?p=${WATCH_TEST_PIN}", nullptr, "http://192.0.2.30/snap?p=pin"},
  };
  for (const auto& each : cases) {
    SCOPED_TRACE(each.given);
    std::vector<Secret> secrets;
    const auto written = conceal(each.given, "T", secrets);
    ASSERT_TRUE(written);
    EXPECT_EQ(*written, each.written != nullptr ? each.written : each.given);
    ASSERT_TRUE(export_secrets(secrets));
    EXPECT_EQ(with_environment(*written).value(), each.expanded);
    for (const Secret& secret : secrets) {
      EXPECT_THAT(secret.meaning, Not(HasSubstr("s3cret")));
      ::unsetenv(secret.variable.c_str());
    }
  }
}

TEST(WatchSite, AVariableOfTheUserKeepsItsValue) {
  ::setenv("U_PASSWORD", "mine", 1);
  std::vector<Secret> secrets;
  EXPECT_EQ(conceal("rtsp://me:other@192.0.2.30/live", "U", secrets).value(), "rtsp://me:${U_PASSWORD_}@192.0.2.30/live");
}

TEST(WatchSite, TheFleetFileHasEverySettingOfTheSinks) {
  const auto folder = TempFolder::make("tideline-test");
  ASSERT_TRUE(folder);
  const std::string video = folder->path() + "/front \"door\".mp4";
  ASSERT_TRUE(write_file_atomic(video, ""));
  auto site = site_of({video, "/dev/video0", video},
                      {"-", "-", "events.jsonl", "{command: 'tee \"a b\"'}",
                       "{pictures: seen, bytes: 5MB, classes: [person, 7], score: 0.25, changes: true}",
                       ("{mqtt: '192.0.2.40:8883', topic: 'a/{task}', user: me, password_file: pw, ca: ca.pem, picture: true, "
                        "home_assistant: true, version: 5}"),
                       "{post: 'https://192.0.2.41/{task}', token_file: token}"});
  ASSERT_TRUE(site) << site.error().message;
  site->model = "hf:owner/name";
  site->pace = {.rate_hz = 0.37, .deadline = Millis(2000)};
  ASSERT_TRUE(write_new_files(folder->path(), {{kFleetFile, fleet_yaml(*site)}, {kClusterFile, cluster_yaml(*site, "[::1]:1")}}));

  const auto loaded = fleet::load_fleet(folder->path() + "/" + kFleetFile);
  ASSERT_TRUE(loaded) << loaded.error().message;
  EXPECT_EQ(site->sinks.size(), 6U);
  EXPECT_TRUE(loaded->answers.items() == site->sinks);
  EXPECT_EQ(loaded->models.at(0).file, "hf:owner/name");
  ASSERT_EQ(loaded->tasks.size(), 3U);
  EXPECT_EQ(loaded->tasks[1].name, "camera2");
  EXPECT_EQ(loaded->tasks[2].name, "front__door__2");
  EXPECT_EQ(loaded->tasks[2].frames.text, video);
  EXPECT_EQ(loaded->tasks[2].rate_hz, 0.37);
  EXPECT_EQ(loaded->tasks[2].deadline, Millis(2000));
}

TEST(WatchPace, EqualRatesKeepAReserveAndHaveTwoDigits) {
  EXPECT_EQ(equal_rate_hz(41.2, 2), 13);
  EXPECT_EQ(equal_rate_hz(1, 3), 0.22);
  EXPECT_EQ(equal_rate_hz(0.001, 100), 0.001);
}

TEST(WatchSite, SavingReplacesNothingAndLeavesNoPart) {
  const auto folder = TempFolder::make("tideline-test");
  ASSERT_TRUE(folder);
  ASSERT_TRUE(write_file_atomic(folder->path() + "/b", "mine"));
  EXPECT_THAT(write_new_files(folder->path(), {{"a", "new"}, {"b", "new"}}).error().message, HasSubstr("/b already exists"));
  EXPECT_EQ(read_file(folder->path() + "/b", 100).value(), "mine");
  EXPECT_FALSE(std::filesystem::exists(folder->path() + "/a"));
}

}  // namespace
}  // namespace tideline::watch
