// Goal: the visit history keeps each visit once, stays within its limits, and survives restarts and damage.
#include "control/dashboard/visit_history.h"

#include <cstdlib>
#include <filesystem>
#include <random>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "control/dashboard/visit_routes.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "core/platform/wall_time.h"

namespace tideline::page {
namespace {

constexpr std::int64_t kDayMs = 86'400'000;

answers::Event visit_event(const std::string& id, const std::string& label, std::int64_t start_ms) {
  answers::Event event{.task = "door", .source = "gw1"};
  event.visit = answers::Visit{.id = id, .zone = "drive", .track = 7, .label = label, .start_ms = start_ms};
  return event;
}

std::vector<std::string> listed_ids(VisitHistory& history, const std::string& query) {
  const auto response = answer_visits(history, {.method = "GET", .path = "/visits", .query = query});
  const auto listed = nlohmann::json::parse(response.value()->body);
  std::vector<std::string> ids;
  for (const auto& visit : listed["visits"]) ids.push_back(visit["id"]);
  return ids;
}

TEST(VisitStore, StoredBoxesStillOpen) {
  const TempFolder folder = TempFolder::make("tideline-test").value();
  std::filesystem::copy(std::string(std::getenv("TIDELINE_SOURCE_DIR")) + "/tests/stored/site-folder-1-whole", folder.path());
  const auto visits = VisitStore::open(folder.path() + "/fleet.yaml.state.visits").value().list({}).value();
  ASSERT_EQ(visits.size(), 1U);
  EXPECT_THAT(visits[0].box.value(), testing::Pointwise(testing::DoubleNear(1e-3), {0.4, 0.375, 0.45, 0.4375}));
}

TEST(VisitStore, AStoredClockGivesTheAgeOfItsVisits) {
  const TempFolder folder = TempFolder::make("tideline-test").value();
  std::filesystem::copy(std::string(std::getenv("TIDELINE_SOURCE_DIR")) + "/tests/stored/visits-1-clock.sqlite", folder.path());
  VisitStore store = VisitStore::open(folder.path() + "/visits-1-clock.sqlite").value();
  // By the stored clock the visit was 1.4 days old, and the time since then counts for 1.4 days.
  const std::int64_t now_ms = 1'798'667'522'029 + 100 * kDayMs;
  const VisitRetention retention{.age = std::chrono::days(14)};
  ASSERT_TRUE(store.follow_clock(retention, now_ms, {}));
  EXPECT_EQ(store.prune(retention, now_ms + 11 * kDayMs).value(), 0U);
  EXPECT_EQ(store.prune(retention, now_ms + 12 * kDayMs).value(), 1U);
}

TEST(VisitStore, AStoredRetentionStillOpens) {
  const TempFolder folder = TempFolder::make("tideline-test").value();
  const std::string name = "/visits-1-retention.sqlite";
  std::filesystem::copy(std::string(std::getenv("TIDELINE_SOURCE_DIR")) + "/tests/stored" + name, folder.path());
  const VisitRetention retention = VisitStore::open(folder.path() + name).value().update_retention({}).value();
  EXPECT_EQ(retention.age, std::chrono::days(365));
  EXPECT_EQ(retention.bytes, 5'000'000U);
}

TEST(VisitHistory, AFileWithoutStoredLimitsLosesNothingAtAStart) {
  const TempFolder folder = TempFolder::make("tideline-test").value();
  const std::string file = folder.path() + "/visits";
  for (const int days : {110, 70, 30})
    ASSERT_TRUE(VisitStore::open(file).value().put({.id = std::to_string(days)}, "", wall_ms() - days * kDayMs));
  EXPECT_EQ(VisitHistory({.file = file}).list({}).value().size(), 3U);
}

TEST(VisitHistory, ALimitIsStoredBeforeTheFirstVisit) {
  const TempFolder folder = TempFolder::make("tideline-test").value();
  const std::string file = folder.path() + "/visits";
  ASSERT_TRUE(VisitHistory({.file = file, .retention = {.age = std::chrono::days(90)}}).list({}));
  EXPECT_EQ(VisitStore::open(file).value().update_retention({}).value().age, std::chrono::days(90));
}

TEST(VisitHistory, AStartWithoutLimitsKeepsThoseThatWereLastGiven) {
  const TempFolder folder = TempFolder::make("tideline-test").value();
  const std::string file = folder.path() + "/visits";
  VisitHistory({.file = file, .retention = {.age = std::chrono::days(365)}}).record(visit_event("new", "person", 1));
  ASSERT_TRUE(VisitStore::open(file).value().put({.id = "old"}, "", wall_ms() - 100 * kDayMs));
  const auto visits_with = [&](const GivenRetention& given) {
    return VisitHistory({.file = file, .retention = given}).list({}).value().size();
  };
  EXPECT_EQ(visits_with({}), 2U);
  EXPECT_EQ(visits_with({.bytes = 5'000'000}), 2U);
  EXPECT_EQ(visits_with({.age = std::chrono::days(30)}), 1U);
  EXPECT_EQ(VisitStore::open(file).value().update_retention({}).value().bytes, 5'000'000U);
}

TEST(VisitStore, ASearchMatchesEachWord) {
  VisitStore store = VisitStore::open("").value();
  ASSERT_TRUE(store.put({.id = "a", .task = "door", .zone = "drive", .label = "person"}, "", 0));
  for (const char* text : {" ", "Person  door ", "door drive person", "person in drive"})
    EXPECT_EQ(store.list({.text = text}).value().size(), 1U) << text;
  for (const char* text : {"person gate", "%", "' OR 1"}) EXPECT_TRUE(store.list({.text = text}).value().empty()) << text;
}

TEST(VisitStore, AnEnterThatIsSentAgainKeepsTheEndAndTheSnapshot) {
  VisitStore store = VisitStore::open("").value();
  const VisitRecord enter{.id = "a", .label = "person", .start_ms = 100, .snapshot_ms = 100};
  ASSERT_TRUE(store.put(enter, "first", 0));
  ASSERT_TRUE(store.put({.id = "a", .label = "person", .end_ms = 900, .reason = "left", .snapshot_ms = 500}, "best", 0));
  ASSERT_TRUE(store.put(enter, "", 0));
  const auto visits = store.list({}).value();
  ASSERT_EQ(visits.size(), 1U);
  EXPECT_EQ(visits[0].start_ms, 100);
  EXPECT_EQ(visits[0].end_ms, 900);
  EXPECT_EQ(visits[0].reason, "left");
  EXPECT_EQ(visits[0].snapshot_ms, 500);
  EXPECT_EQ(store.snapshot(visits[0].number).value(), "best");
}

TEST(VisitStore, TheFileStaysWithinItsQuotaAndAge) {
  const TempFolder folder = TempFolder::make("visits").value();
  const std::string path = folder.path() + "/visits";
  const VisitRetention retention{.age = std::chrono::days(2), .bytes = 1'000'000};
  std::mt19937 random(49);
  {
    VisitStore store = VisitStore::open(path).value();
    for (int i = 0; i < 400; ++i) {
      ASSERT_TRUE(store.put({.id = std::to_string(i / 2)}, std::string(random() % 60'000, 'x'), i < 390 ? 0 : kDayMs));
      ASSERT_TRUE(store.prune(retention, kDayMs));
    }
  }
  EXPECT_LT(std::filesystem::file_size(path), 1'050'000U);
  EXPECT_GT(std::filesystem::file_size(path), 800'000U);
  VisitStore store = VisitStore::open(path).value();
  EXPECT_EQ(store.prune(retention, 2 * kDayMs).value(), 0U);
  ASSERT_TRUE(store.prune(retention, 2 * kDayMs + 1));
  const auto visits = store.list({}).value();
  ASSERT_EQ(visits.size(), 5U);
  EXPECT_EQ(visits[0].id, "199");
  EXPECT_EQ(visits[0].reason, "crash");
  EXPECT_EQ(store.snapshot(visits.back().number - 1).value(), "");
}

TEST(VisitStore, AStepOfTheClockNeitherDeletesAVisitNorProlongsIt) {
  const VisitRetention retention{.age = std::chrono::days(10)};
  for (const std::int64_t step_days : {20'000, -20'000})
    for (const bool restarts : {false, true}) {
      SCOPED_TRACE(fmt::format("{} days, restart: {}", step_days, restarts));
      const TempFolder folder = TempFolder::make("visits").value();
      std::optional<VisitStore> store = VisitStore::open(folder.path() + "/visits").value();
      std::int64_t start_days = 20'000;
      const auto deleted_on = [&](int day) {
        const std::int64_t now_ms = (start_days + day) * kDayMs;
        EXPECT_TRUE(store->follow_clock(retention, now_ms, std::chrono::steady_clock::time_point(std::chrono::days(day))));
        return store->prune(retention, now_ms).value();
      };
      deleted_on(0);
      ASSERT_TRUE(store->put({.id = "a"}, "", start_days * kDayMs));
      EXPECT_EQ(deleted_on(5), 0U);
      if (restarts) {
        store.reset();
        store = VisitStore::open(folder.path() + "/visits").value();
      }
      start_days += step_days;
      EXPECT_EQ(deleted_on(5), 0U);
      EXPECT_EQ(deleted_on(9), 0U);
      EXPECT_EQ(deleted_on(11), 1U);
    }
}

TEST(VisitHistory, ListsByPageDayAndTextAfterARestart) {
  const TempFolder folder = TempFolder::make("visits").value();
  const HistorySettings settings{.file = folder.path() + "/visits"};
  {
    VisitHistory history(settings);
    EXPECT_FALSE(std::filesystem::exists(settings.file));
    history.record(visit_event("a", "person", kDayMs));
    history.record(visit_event("b", "50% 'cat'", 2 * kDayMs));
    history.record(visit_event("c", "person", 3 * kDayMs));
  }
  VisitHistory history(settings);
  using testing::ElementsAre;
  EXPECT_THAT(listed_ids(history, "count=2"), ElementsAre("c", "b"));
  EXPECT_THAT(listed_ids(history, "before=2"), ElementsAre("a"));
  EXPECT_THAT(listed_ids(history, fmt::format("until_ms={}", 2 * kDayMs)), ElementsAre("b", "a"));
  EXPECT_THAT(listed_ids(history, "find=drive+PERSON"), ElementsAre("c", "a"));
  EXPECT_THAT(listed_ids(history, "find=person+in+drive"), ElementsAre("c", "a"));
  EXPECT_THAT(listed_ids(history, "find=%25+%27"), ElementsAre("b"));
  for (const char* query : {"count=501", "count=0", "before=x", "until_ms=99999999999999999999"})
    EXPECT_EQ(answer_visits(history, {.path = "/visits", .query = query}).error().code, ErrorCode::kInvalidArgument) << query;
  EXPECT_EQ(answer_visits(history, {.path = "/visits/1/snapshot"}).error().code, ErrorCode::kNotFound);
  for (const char* path : {"/visits.js", "/visits/snapshot", "/visits/"})
    EXPECT_FALSE(answer_visits(history, {.path = path}).value());
}

TEST(VisitHistory, ReplacesADamagedFileAndLeavesAForeignOne) {
  const TempFolder folder = TempFolder::make("visits").value();
  const HistorySettings settings{.file = folder.path() + "/visits"};
  VisitHistory(settings).record(visit_event("a", "person", 1));
  std::string bytes = read_file(settings.file, 1 << 20).value();
  std::fill(bytes.begin() + 100, bytes.end(), '\xff');
  ASSERT_TRUE(write_file_atomic(settings.file, bytes));
  VisitHistory(settings).record(visit_event("b", "person", 2));
  {
    VisitHistory history(settings);
    EXPECT_THAT(listed_ids(history, ""), testing::ElementsAre("b"));
  }
  std::string notes = read_file(settings.file, 1 << 20).value();
  // The application id.
  notes.replace(68, 4, "Note");
  ASSERT_TRUE(write_file_atomic(settings.file, notes));
  {
    VisitHistory history(settings);
    EXPECT_NE(history.summary().error, "");
    history.record(visit_event("c", "person", 3));
  }
  EXPECT_EQ(read_file(settings.file, 1 << 20).value(), notes);
}

}  // namespace
}  // namespace tideline::page
