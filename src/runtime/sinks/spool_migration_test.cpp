// Goal: queued events reach their own destination after any edit, and never another. Method: spools as both versions write them,
// and a look at the files after migration.
#include "runtime/sinks/spool_migration.h"

#include <fstream>

#include <fmt/format.h>

#include "core/sqlite/database.h"
#include "runtime/sinks/delivery_fixture.h"
#include "runtime/sinks/destination.h"
#include "runtime/sinks/filter_state.h"
#include "runtime/sinks/spool.h"

namespace tideline::answers {
namespace {

using testing::AllOf;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

AnswerSink entry(const std::string& text) { return *parse_answer_sink(text); }

TEST(Destination, DependsOnWhereEventsEndUpAndOnNothingElse) {
  const auto of = [](const std::string& text, const std::string& store = "/site/state") {
    return destination_of(entry(text), store);
  };
  for (const auto& [one, same] : std::vector<std::pair<std::string, std::string>>{
           {"http://me:old@host/a", "http://me:new@HOST:80/a"},
           {"http://host/a", R"({post: "http://host/a", classes: [person], score: 0.5, changes: true})"},
           {"mqtt://host", R"({mqtt: "HOST:1883", picture: true, home_assistant: true})"},
           {"/site/seen", "/site/./logs/../seen"}})
    EXPECT_EQ(of(one), of(same)) << one;
  EXPECT_EQ(of("/site/seen"), of("/moved/seen", "/moved/state"));
  for (const auto& [one, other] :
       std::vector<std::pair<std::string, std::string>>{{"http://host/a", "http://host/b"},
                                                        {"http://host/a?chat=1", "http://host/a?chat=2"},
                                                        {"http://host/", "https://host/"},
                                                        {"mqtt://host:1", "mqtt://host:2"},
                                                        {"mqtt://host/a/{task}", "mqtt://host/b/{task}"},
                                                        {"{command: a}", "{command: b}"}})
    EXPECT_NE(of(one).key, of(other).key) << one;
  const Destination with_token = of(R"({post: "http://host/a", token_file: t})");
  EXPECT_EQ(with_token.key, of("http://host/a").key);
  EXPECT_NE(with_token.access, of("http://host/a").access);
  // Users have files of this name.
  EXPECT_EQ(spool_path("state", of("mqtt://host")), "state-680e77d4206f-fabc8338");
  EXPECT_EQ(spool_path("state", of("http://host/a")), "state-b211e248be3e-fabc8338");
}

class SpoolMigrationTest : public DeliveryFixture {
 protected:
  static std::string line_of(const std::string& task) { return fmt::format(R"({{"task":"{}","source":"gw"}})", task); }
  // Rows are pairs of topic and task.
  void write_version_1(int position, const std::vector<std::pair<std::string, std::string>>& rows) const {
    SQLite::Database db(path(fmt::format("store-{}", position)), SQLite::OPEN_READWRITE | SQLite::OPEN_CREATE);
    db.exec(
        fmt::format("PRAGMA application_id = {}; PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF;"
                    "CREATE TABLE events (id INTEGER PRIMARY KEY AUTOINCREMENT, topic TEXT, line TEXT)",
                    0x5464416e));
    for (const auto& [topic, task] : rows)
      db.exec(fmt::format("INSERT INTO events (topic, line) VALUES ('{}', '{}')", topic, line_of(task)));
  }
  std::string spool_of(const AnswerSink& sink) const { return spool_path(path("store"), destination_of(sink, path("store"))); }
  void queue_for(const AnswerSink& sink, const std::string& task) const {
    const Event event{.task = task, .source = "gw", .line = line_of(task)};
    ASSERT_TRUE(Spool::open(spool_of(sink), sink_name(sink))->commit({}, std::vector{&event}));
  }
  std::vector<std::string> tasks_queued_for(const AnswerSink& sink) const {
    std::vector<std::string> tasks;
    if (!std::filesystem::exists(spool_of(sink))) return tasks;
    for (const SpooledEvent& row : Spool::open(spool_of(sink), "")->salvage(0)) tasks.push_back(row.event.task);
    return tasks;
  }
  SpoolMigration migrate(const std::vector<AnswerSink>& sinks, const std::vector<Route>& routes, bool is_same = false) const {
    return migrate_spools(path("store"), sinks, routes, is_same);
  }

  const AnswerSink a_ = entry("http://127.0.0.1:1/a");
  const AnswerSink b_ = entry("http://127.0.0.1:2/b");
  const AnswerSink broker_ = entry("mqtt://127.0.0.1:1/site/{task}");
};

TEST_F(SpoolMigrationTest, AnUnchangedConfigurationGoesByPosition) {
  write_version_1(2, {{"door/gw", "door"}, {"submitted/gw", "submitted"}});
  EXPECT_THAT(migrate({a_, b_}, {{0}, {1}, {0, "door"}, {1, "door"}}, true).orphans, IsEmpty());
  EXPECT_THAT(tasks_queued_for(a_), IsEmpty());
  EXPECT_THAT(tasks_queued_for(b_), ElementsAre("door", "submitted"));
  EXPECT_FALSE(std::filesystem::exists(path("store-2")));
}

TEST_F(SpoolMigrationTest, AnEditedConfigurationGoesByTaskAndKind) {
  write_version_1(1, {{"site/bedroom", "bedroom"}});
  write_version_1(2, {{"bedroom/gw", "bedroom"}, {"removed/gw", "removed"}});
  const SpoolMigration done = migrate({a_, b_, broker_}, {{0}, {0, "street"}, {1, "bedroom"}, {2, "bedroom"}});
  EXPECT_THAT(tasks_queued_for(a_), IsEmpty());
  EXPECT_THAT(tasks_queued_for(b_), ElementsAre("bedroom"));
  EXPECT_THAT(tasks_queued_for(broker_), ElementsAre("bedroom"));
  ASSERT_EQ(done.orphans.size(), 1U);
  EXPECT_EQ(done.orphans[0].queued, 1U);
  EXPECT_EQ(done.orphans[0].name, path("store-2-unassigned"));
}

TEST_F(SpoolMigrationTest, WhatIsAmbiguousWaitsForTheUser) {
  write_version_1(1, {{"door/gw", "door"}});
  for (const bool is_same : {false, true}) {
    const SpoolMigration done = migrate({b_, a_}, {}, is_same);
    EXPECT_THAT(done.news, ElementsAre(AllOf(HasSubstr("store-1-unassigned holds 1 events"), HasSubstr(spool_of(a_)))));
    EXPECT_EQ(files_named("store").size(), 1U);
  }
  std::filesystem::rename(path("store-1-unassigned"), spool_of(a_));
  queue_for(a_, "yard");
  EXPECT_THAT(tasks_queued_for(a_), ElementsAre("door", "yard"));
}

TEST_F(SpoolMigrationTest, OneSinkDoesNotInheritTheSpoolsOfTwo) {
  for (const int position : {1, 2}) write_version_1(position, {{"door/gw", "door"}});
  EXPECT_EQ(migrate({b_}, {}).orphans.size(), 2U);
  EXPECT_THAT(tasks_queued_for(b_), IsEmpty());
}

TEST_F(SpoolMigrationTest, EventsFollowAnEditOfCredentialsButNotAnotherTasksAccount) {
  AnswerSink first = a_, second = a_;
  first.user = "first";
  second.user = "second";
  queue_for(a_, "door");
  EXPECT_THAT(migrate({second, first}, {{0, "yard"}, {1, "door"}}).orphans, IsEmpty());
  EXPECT_THAT(tasks_queued_for(first), ElementsAre("door"));
  EXPECT_EQ(migrate({second}, {{0, "yard"}}).orphans.size(), 1U);
  EXPECT_THAT(tasks_queued_for(second), IsEmpty());
}

TEST_F(SpoolMigrationTest, AnOrphanIsNamedInLogAndStatus) {
  queue_for(a_, "door");
  const auto outlet = open({b_});
  EXPECT_THAT(outlet->take_news(), ElementsAre(AllOf(HasSubstr(spool_of(a_)), HasSubstr("http://127.0.0.1:1"))));
  EXPECT_EQ(status(*outlet, 0).queued, 0U);
  EXPECT_EQ(status(*outlet, 1).kind, "orphan");
  EXPECT_EQ(status(*outlet, 1).queued, 1U);
}

TEST_F(SpoolMigrationTest, TheStoredSampleOfVersion2Opens) {
  const char* const source = std::getenv("TIDELINE_SOURCE_DIR");
  ASSERT_NE(source, nullptr) << "run by ctest";
  std::filesystem::copy(std::string(source) + "/tests/stored/spool-2", folder_.path());
  const std::string store = path("fleet.yaml.answers");
  const Destination hook = destination_of(entry("http://127.0.0.1:7503/hook"), store);
  auto spool = Spool::open(spool_path(store, hook), "");
  ASSERT_TRUE(spool) << spool.error().message;
  EXPECT_EQ(spool->destination(), "http://127.0.0.1:7503");
  const std::vector<SpooledEvent> events = *spool->read(0, 9);
  ASSERT_EQ(events.size(), 1U);
  EXPECT_EQ(events[0].event.task + "/" + events[0].event.source, "door/gateway");
  EXPECT_THAT(events[0].event.line, HasSubstr(R"("id":"1a2aeae4cf4-0")"));
  EXPECT_EQ(FilterState(store + ".changes").get(hook.key + "  door/gateway"), (Counts{{"2", 1}}));
}

TEST_F(SpoolMigrationTest, DamageAndAFullDiskStopNothing) {
  std::ofstream(path("store-1")) << "not a database";
  write_version_1(2, {{"door/gw", "door"}});
  {
    const FullDisk full(1);
    EXPECT_EQ(migrate({a_, b_}, {}, true).orphans.size(), 2U);
  }
  EXPECT_EQ(slurp("store-1.damaged"), "not a database");
  EXPECT_THAT(migrate({a_, b_}, {}, true).orphans, IsEmpty());
  EXPECT_THAT(tasks_queued_for(b_), ElementsAre("door"));
}

}  // namespace
}  // namespace tideline::answers
