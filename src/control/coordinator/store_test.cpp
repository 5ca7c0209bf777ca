// Goal: what a coordinator has written is there after it was killed, and nobody else writes beside it. Method: a child that is
// killed in the middle of its work; files that are no state.
#include "control/coordinator/store.h"

#include <csignal>
#include <filesystem>
#include <fstream>

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sqlite3.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"

namespace tideline::fleet {
namespace {

using testing::HasSubstr;

class StoreTest : public testing::Test {
 protected:
  StoreTest() : folder_(*TempFolder::make("tideline-store")), path_(folder_.path() + "/fleet.state") {}

  static StoredFleet some(std::uint64_t requests) {
    StoredFleet fleet{.file_sha256 = "abc", .seconds = 1.5, .used = {{"gw1", 12.5}, {"gw1 -> cloud", 1e6}}, .tasks = {}};
    fleet.tasks.push_back({.name = "door", .spec = "", .blocks = 3, .removed = false, .counters = {}});
    fleet.tasks.push_back({.name = "late", .spec = R"({"name":"late"})", .blocks = {}, .removed = true, .counters = {}});
    fleet.tasks[0].model_sha256 = "def";
    fleet.tasks[1].tile_nodes = {"gw1", "left"};
    fleet.plan_inputs_sha256 = "123";
    fleet.streams["ab"] = {
        .node = "gw1", .task = "door", .format = "cd", .order = 1, .acknowledged = {2, 3}, .last_unread = {4, 5}, .node_lost = 6};
    fleet.result_formats["cd"] = "{}";
    fleet.lost = {{"", 7}, {"door", 8}};
    fleet.sinks["mqtt://broker"] = {.delivered = requests, .lost = 3, .last_error = "not authorized"};
    fleet.tasks[0].counters = {.requests = requests, .late = 2, .dropped = 1, .failed = 1, .latencies = {}};
    for (int n = 0; n < 5; ++n) fleet.tasks[0].counters.latencies.add(n + 0.5);
    return fleet;
  }

  TempFolder folder_;
  std::string path_;
};

TEST_F(StoreTest, WhatWasSavedIsLoaded) {
  auto store = FleetStore::open(path_);
  ASSERT_TRUE(store) << store.error().message;
  EXPECT_EQ(*(*store)->load(), StoredFleet());
  const StoredFleet fleet = some(10);
  ASSERT_TRUE((*store)->save(fleet));
  StoredFleet fewer = fleet;
  fewer.tasks.erase(fewer.tasks.begin());
  fewer.tasks.push_back({.name = "new", .spec = "{}", .blocks = 0, .removed = false, .counters = {}});
  EXPECT_EQ(*(*store)->load(), fleet);
  ASSERT_TRUE((*store)->save(fewer));
  store->reset();
  store = FleetStore::open(path_);
  ASSERT_TRUE(store);
  EXPECT_EQ(*(*store)->load(), fewer);
  struct stat file {};
  ASSERT_EQ(::stat(path_.c_str(), &file), 0);
  EXPECT_EQ(file.st_mode & 077, 0u);
}

TEST_F(StoreTest, AKilledWriterLosesNothingThatItHasSaved) {
  int pipe[2];
  ASSERT_EQ(::pipe(pipe), 0);
  const pid_t child = ::fork();
  if (child == 0) {
    auto store = FleetStore::open(path_);
    for (std::uint64_t n = 1; store && n < 100'000; ++n) {
      if (!(*store)->save(some(n))) break;
      if (::write(pipe[1], &n, sizeof n) != sizeof n) break;
    }
    ::_exit(1);
  }
  ::close(pipe[1]);
  std::uint64_t told = 0;
  while (told < 20) ASSERT_EQ(::read(pipe[0], &told, sizeof told), static_cast<ssize_t>(sizeof told));
  // While it lives, nobody else may write.
  const auto second = FleetStore::open(path_);
  ASSERT_FALSE(second);
  EXPECT_EQ(second.error().code, ErrorCode::kOverloaded);
  EXPECT_THAT(second.error().message, HasSubstr("another coordinator"));
  ::kill(child, SIGKILL);
  ::waitpid(child, nullptr, 0);
  for (std::uint64_t next = 0; ::read(pipe[0], &next, sizeof next) == sizeof next;) told = next;
  ::close(pipe[0]);
  auto store = FleetStore::open(path_);
  ASSERT_TRUE(store) << store.error().message;
  const auto found = (*store)->load();
  ASSERT_TRUE(found) << found.error().message;
  ASSERT_EQ(found->tasks.size(), 2u);
  // What it had said was saved, or one more.
  EXPECT_GE(found->tasks[0].counters.requests, told);
  EXPECT_LE(found->tasks[0].counters.requests, told + 1);
  EXPECT_EQ(*found, some(found->tasks[0].counters.requests));
}

TEST_F(StoreTest, OnlyStatisticsMayWait) {
  const auto store = FleetStore::open(path_).value();
  ASSERT_TRUE(store->save(some(10)));
  StoredFleet later = some(500);
  later.seconds = 60;
  EXPECT_FALSE(store->differs_beyond_statistics(later));
  ++later.sinks.begin()->second.lost;
  EXPECT_TRUE(store->differs_beyond_statistics(later));
  later = some(10);
  later.tasks[0].blocks = 4;
  EXPECT_TRUE(store->differs_beyond_statistics(later));
}

TEST_F(StoreTest, ADamagedStateIsSetAsideAndItsOtherTablesAreKept) {
  StoredFleet fleet = some(10);
  fleet.owner = "owner";
  ASSERT_TRUE(FleetStore::open(path_).value()->save(fleet));
  const std::string whole = read_file(path_, 1 << 20).value();
  constexpr std::size_t kPage = 4096;
  std::vector<std::string> damaged{whole.substr(0, 9), whole.substr(0, kPage + 100)};
  for (std::size_t at = 0; at < whole.size(); at += kPage) damaged.push_back(std::string(whole).replace(at, kPage, kPage, '\0'));
  std::size_t with_tasks = 0;
  for (const std::string& bytes : damaged) {
    ASSERT_TRUE(write_file_atomic(path_, bytes));
    {
      const auto store = FleetStore::open(path_);
      ASSERT_TRUE(store) << store.error().message;
      const auto found = (*store)->load();
      ASSERT_TRUE(found) << found.error().message;
      with_tasks += found->tasks.size() == 2 ? 1 : 0;
      // Damage to an index shows only when it is written.
      EXPECT_TRUE((*store)->save(some(11)) || (*store)->save(some(11)));
    }
    EXPECT_EQ(FleetStore::open(path_).value()->load().value(), some(11));
  }
  // All but the two short files, the schema's page and the tasks' own.
  EXPECT_EQ(with_tasks, damaged.size() - 4);
  EXPECT_TRUE(std::filesystem::exists(path_ + ".damaged"));
}

TEST_F(StoreTest, TheStreamsOfALostStateComeFromItsBackup) {
  StoredFleet fleet = some(10);
  fleet.owner = "owner";
  for (const bool is_deleted : {true, false}) {
    ++fleet.streams.begin()->second.order;
    ASSERT_TRUE(FleetStore::open(path_).value()->save(fleet));
    if (is_deleted)
      std::filesystem::remove(path_);
    else
      ASSERT_TRUE(write_file_atomic(path_, std::string(8192, '\0')));
    const StoredFleet expected{.owner = fleet.owner, .streams = fleet.streams, .result_formats = fleet.result_formats};
    EXPECT_EQ(FleetStore::open(path_).value()->load().value(), expected);
  }
}

TEST_F(StoreTest, OtherFilesAreLeftAlone) {
  std::ofstream(path_) << "this is a letter, and it is long enough to be no database: " << std::string(4096, 'x');
  const auto text = FleetStore::open(path_);
  ASSERT_FALSE(text);
  EXPECT_EQ(text.error().code, ErrorCode::kInvalidArgument);
  EXPECT_THAT(text.error().message, HasSubstr("--state"));
  const auto nowhere = FleetStore::open(folder_.path() + "/none/fleet.state");
  ASSERT_FALSE(nowhere);
  EXPECT_EQ(nowhere.error().code, ErrorCode::kNotFound);
}

// Somebody else's database is not changed at all: not to another journal, not by a byte.
TEST_F(StoreTest, AnotherProgramsDatabaseStaysAsItIs) {
  for (const char* journal : {"DELETE", "WAL"}) {
    SCOPED_TRACE(journal);
    const std::string path = folder_.path() + "/photos-" + journal + ".db";
    sqlite3* handle = nullptr;
    ASSERT_EQ(sqlite3_open(path.c_str(), &handle), SQLITE_OK);
    const std::string make = std::string("PRAGMA journal_mode=") + journal + "; CREATE TABLE photos (name TEXT);";
    ASSERT_EQ(sqlite3_exec(handle, make.c_str(), nullptr, nullptr, nullptr), SQLITE_OK);
    ASSERT_EQ(sqlite3_close(handle), SQLITE_OK);
    const std::string before = read_file(path, 1 << 20).value();
    const auto store = FleetStore::open(path);
    ASSERT_FALSE(store);
    EXPECT_EQ(store.error().code, ErrorCode::kInvalidArgument);
    EXPECT_THAT(store.error().message, HasSubstr("not a fleet state file: choose another file with --state"));
    EXPECT_EQ(read_file(path, 1 << 20).value(), before);
    EXPECT_EQ(list_files(folder_.path()).value(), std::vector<std::string>({"lock", "photos-" + std::string(journal) + ".db"}));
    std::filesystem::remove(path);
  }
}

TEST_F(StoreTest, LinksOnTheWayAreFollowedAndTheFileIsNone) {
  const std::string folder = folder_.path() + "/disk", link = folder_.path() + "/state";
  std::filesystem::create_directory(folder);
  std::filesystem::create_directory_symlink("disk", link);
  {
    const auto store = FleetStore::open(link + "/fleet.state");
    ASSERT_TRUE(store) << store.error().message;
    ASSERT_TRUE((*store)->save(some(3)));
  }
  EXPECT_EQ((*FleetStore::open(folder + "/fleet.state"))->load()->tasks.size(), 2U);
  std::filesystem::create_symlink("disk/fleet.state", path_);
  const auto linked = FleetStore::open(path_);
  ASSERT_FALSE(linked);
  EXPECT_THAT(linked.error().message, HasSubstr("is a link"));
}

TEST_F(StoreTest, ADeletedFileIsMadeAnewWithAllThatIsKnown) {
  auto store = FleetStore::open(path_);
  ASSERT_TRUE(store) << store.error().message;
  ASSERT_TRUE((*store)->load());
  ASSERT_TRUE((*store)->save(some(10)));
  // With the log beside it, and without.
  for (const bool has_log : {true, false}) {
    std::filesystem::remove(path_);
    if (!has_log) std::filesystem::remove(path_ + "-wal");
    const Status saved = (*store)->save(some(10));
    ASSERT_TRUE(saved) << saved.error().message;
  }
  store->reset();
  store = FleetStore::open(path_);
  ASSERT_TRUE(store) << store.error().message;
  EXPECT_EQ(*(*store)->load(), some(10));
  // Another file in its place is somebody's.
  std::filesystem::rename(path_, path_ + ".old");
  std::ofstream(path_) << "a letter";
  const Status lost = (*store)->save(some(11));
  ASSERT_FALSE(lost);
  EXPECT_THAT(lost.error().message, HasSubstr("was replaced"));
  std::filesystem::remove(path_);
  EXPECT_TRUE((*store)->save(some(12)));
  EXPECT_EQ(*(*store)->load(), some(12));
}

}  // namespace
}  // namespace tideline::fleet
