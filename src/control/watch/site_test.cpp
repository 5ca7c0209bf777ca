#include "control/watch/site.h"

#include <cstdlib>
#include <filesystem>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "control/site/yaml_lists.h"
#include "control/watch/model_choice.h"
#include "control/watch/site_store.h"
#include "core/platform/environment.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "planning/task/options.h"
#include "runtime/sinks/site_id.h"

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
    store_secrets(secrets);
    EXPECT_EQ(with_environment(*written).value(), each.expanded);
    for (const Secret& secret : secrets) EXPECT_THAT(secret.meaning, Not(HasSubstr("s3cret")));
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
  ASSERT_TRUE(write_draft(folder->path(), *site));

  const auto loaded = fleet::load_fleet(folder->path() + "/" + site::kFleetFile);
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

TEST(WatchSite, ANameCountsOnlyInFrontOfASource) {
  EXPECT_EQ(split_name("door=rtsp://192.0.2.30/a?b=1").first, "door");
  EXPECT_EQ(split_name("pump={file: a.csv}").first, "pump");
  for (const char* word : {"rtsp://192.0.2.30/a?b=c.mp4", "lr=0.1.onnx", "./day=1.mp4"}) EXPECT_EQ(split_name(word).second, word);
  for (const char* word : {"lr=0.1.onnx", "hf:a/b@main", "weights.bin"}) EXPECT_TRUE(names_model(word, false)) << word;
  for (const char* word : {"door=/dev/video0", "a.csv", "${URL}", "alsa:default"}) EXPECT_FALSE(names_model(word, false)) << word;
  EXPECT_FALSE(site_of({"a=/dev/video0", "a=/dev/video1"}, {}));
}

TEST(WatchSite, ASourceThatCouldGiveImagesTooMustNameItsFields) {
  for (const std::string source : {"{listen: '127.0.0.1:5000'", "{command: cat"}) {
    EXPECT_NE(site_of({source + "}"}, {}).error().message.find("need `fields`"), std::string::npos);
    EXPECT_TRUE(site_of({source + ", fields: [x]}"}, {}));
  }
}

TEST(WatchSite, EntriesAreAddedInTheLayoutOfTheFile) {
  EXPECT_EQ(site::append_entry("a:  # mine\n- x: 1\n  y: 2\n\n# of b\nb: 1", "a", "  - x: 3\n    y: 4\n").value(),
            "a:  # mine\n- x: 1\n  y: 2\n- x: 3\n  y: 4\n\n# of b\nb: 1\n");
  EXPECT_EQ(site::append_entry("b: 1\n", "a", "  - 2\n").value(), "b: 1\na:\n  - 2\n");
  EXPECT_FALSE(site::append_entry("a: [1]\n", "a", "  - 2\n"));
}

TEST(WatchSite, EntriesAreRemovedWithoutTheirNeighbours) {
  const std::string two = "a:  # mine\n- x:\n  - 1\n# second\n- x: 2\nb: 1\n";
  EXPECT_EQ(site::remove_entry(two, "a", 1).value(), "a:  # mine\n- x:\n  - 1\n# second\nb: 1\n");
  const std::string none = site::remove_entry(site::remove_entry(two, "a", 0).value(), "a", 0).value();
  EXPECT_EQ(none, "a: []  # mine\n# second\nb: 1\n");
  EXPECT_EQ(site::append_entry(none, "a", "  - 3\n").value(), "a:  # mine\n  - 3\n# second\nb: 1\n");
  EXPECT_FALSE(site::remove_entry(two, "a", 2));
  EXPECT_FALSE(site::remove_entry("a: [1]\n", "a", 0));
}

TEST(WatchSite, SettingsOfVersion1StillOpen) {
  const auto settings = site::read_settings(std::string(std::getenv("TIDELINE_SOURCE_DIR")) + "/tests/stored/site-folder-1");
  ASSERT_TRUE(settings) << settings.error().message;
  EXPECT_EQ(settings->own_node, "gateway");
  EXPECT_EQ(settings->max_rate_hz, 5);
  EXPECT_EQ(settings->dashboard.at("history-days"), "30");
  EXPECT_FALSE(settings->records_all_visits);
  EXPECT_THAT(site::settings_yaml(*settings), HasSubstr("version: 1\n"));
}

TEST(WatchSite, SettingsOfVersion2AndTheIdStillOpen) {
  const std::string folder = std::string(std::getenv("TIDELINE_SOURCE_DIR")) + "/tests/stored/site-folder-2";
  const site::Settings settings = site::read_settings(folder).value();
  EXPECT_TRUE(settings.records_all_visits && settings.reports_changes);
  EXPECT_EQ(settings.origins.at("model pump"), "pump");
  const answers::SiteId id = answers::read_site_id(folder).value();
  EXPECT_THAT(id.name, testing::MatchesRegex("home-[0-9a-f]{6}"));
  EXPECT_TRUE(id.is_sparse);
}

TEST(WatchSite, AStoredDeadlineStaysFixed) {
  const std::string folder = std::string(std::getenv("TIDELINE_SOURCE_DIR")) + "/tests/stored/site-folder-1";
  EXPECT_FALSE(site::read_settings(folder).value().is_deadline_fixed);
  const auto settings = site::read_settings(folder + "-deadline").value();
  EXPECT_TRUE(settings.is_deadline_fixed);
  EXPECT_EQ(settings.deadline_s, 1.5);
}

TEST(WatchSite, AFilterMovesWithItsOwnConfig) {
  const TempFolder folder = TempFolder::make("tideline-test").value();
  const std::string own = "input: {size: [8, 8], channels: bgr}";
  const std::string empty_graph{0x08, 0x08, 0x3a, 0x00};
  ASSERT_TRUE(write_file_atomic(folder.path() + "/small.onnx", empty_graph));
  ASSERT_TRUE(write_file_atomic(folder.path() + "/small.yaml", own));
  Site site = site_of({"door=rtsp://192.0.2.31/stream"}, {}).value();
  site.config = folder.path() + "/net.yaml";
  ASSERT_TRUE(write_file_atomic(site.config, "gates: [{filter: small.onnx, no: 0.1}]"));
  const auto created = create_site(folder.path() + "/home", site);
  ASSERT_TRUE(created) << created.error().message;
  EXPECT_EQ(read_file(folder.path() + "/home/models/small.yaml", 100).value(), own);
}

TEST(WatchSite, ALeakageFileMovesWithTheSite) {
  const TempFolder folder = TempFolder::make("tideline-test").value();
  const std::string original = folder.path() + "/mine.json", home = folder.path() + "/home";
  ASSERT_TRUE(write_file_atomic(original, "measured"));
  Site site = site_of({"door=rtsp://192.0.2.31/stream"}, {}).value();
  ASSERT_TRUE(set_option(site.task, *find_option("--leakage-file", kAtWatch), original));
  ASSERT_TRUE(create_site(home, site));
  EXPECT_THAT(read_file(home + "/fleet.yaml", 10'000).value(), HasSubstr("leakage_file: \"models/leakage/mine.json\""));
  EXPECT_EQ(read_file(home + "/models/leakage/mine.json", 100).value(), "measured");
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
