#include "core/sqlite/database.h"

#include <filesystem>
#include <fstream>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"

namespace tideline::sqlite {
namespace {

constexpr Format kNotes{.name = "notebook", .application_id = 77, .version = 2, .schema = "CREATE TABLE IF NOT EXISTS notes (t)"};

class DatabaseTest : public testing::Test {
 protected:
  void write_raw(const char* sql) const { SQLite::Database(path_, SQLite::OPEN_READWRITE | SQLite::OPEN_CREATE).exec(sql); }
  static Result<int> count(Database& database) {
    int rows = 0;
    TIDELINE_CHECK_OK(database.run([&](SQLite::Database& db) { rows = db.execAndGet("SELECT count(t) FROM notes").getInt(); }));
    return rows;
  }
  TempFolder folder_ = *TempFolder::make("tideline-sqlite");
  std::string path_ = folder_.path() + "/notes.db";
};

TEST_F(DatabaseTest, AFailedTransactionLeavesNothing) {
  auto database = Database::open(path_, kNotes).value();
  EXPECT_EQ(database.version(), 2);
  EXPECT_TRUE(database.transaction([](SQLite::Database& db) { db.exec("INSERT INTO notes VALUES (1)"); }));
  const Status full = database.transaction([](SQLite::Database& db) {
    db.exec("INSERT INTO notes VALUES (2); PRAGMA max_page_count=3; INSERT INTO notes VALUES (zeroblob(100000))");
  });
  ASSERT_FALSE(full);
  EXPECT_EQ(full.error().code, ErrorCode::kNotFound);
  EXPECT_THAT(full.error().message, testing::AllOf(testing::HasSubstr("notes.db"), testing::HasSubstr("full")));
  EXPECT_EQ(count(database).value(), 1);
}

TEST_F(DatabaseTest, AMissingVersionIsOneAndTheModeBecomesPrivate) {
  write_raw("PRAGMA application_id=77; CREATE TABLE notes (t); INSERT INTO notes VALUES (1)");
  auto database = Database::open(path_, kNotes).value();
  EXPECT_EQ(database.version(), 1);
  EXPECT_EQ(count(database).value(), 1);
  using std::filesystem::perms;
  EXPECT_EQ(std::filesystem::status(path_).permissions(), perms::owner_read | perms::owner_write);
}

TEST_F(DatabaseTest, LaterVersionsAndOtherDatabasesAreLeftUnchanged) {
  for (const auto& [sql, code] :
       {std::pair{"PRAGMA application_id=77; PRAGMA user_version=3; CREATE TABLE other (t)", ErrorCode::kUnsupported},
        std::pair{"CREATE TABLE photos (t)", ErrorCode::kInvalidArgument}}) {
    std::filesystem::remove(path_);
    write_raw(sql);
    const std::string before = read_file(path_, 1 << 20).value();
    EXPECT_EQ(Database::open(path_, kNotes).error().code, code);
    EXPECT_EQ(read_file(path_, 1 << 20).value(), before);
  }
}

TEST_F(DatabaseTest, ASecondConnectionIsRefusedAndADeletedFileIsNoticed) {
  const auto database = Database::open(path_, kNotes).value();
  EXPECT_EQ(Database::open(path_, kNotes).error().code, ErrorCode::kOverloaded);
  EXPECT_TRUE(database.is_in_place());
  std::filesystem::remove(path_);
  EXPECT_FALSE(database.is_in_place());
}

TEST_F(DatabaseTest, ADamagedPageIsAnErrorAndNotTheEndOfTheRows) {
  ASSERT_TRUE(Database::open(path_, kNotes)->run([](SQLite::Database& db) {
    for (int row = 0; row < 20; ++row) db.exec("INSERT INTO notes VALUES (zeroblob(1000))");
  }));
  std::fstream(path_, std::ios::in | std::ios::out | std::ios::binary).seekp(std::streamoff{3} * 4096) << std::string(4096, '\0');
  {
    auto database = Database::open(path_, kNotes).value();
    EXPECT_EQ(count(database).error().code, ErrorCode::kCorrupt);
  }
  EXPECT_EQ(set_aside(path_).value(), path_ + ".damaged");
  auto fresh = Database::open(path_, kNotes).value();
  EXPECT_EQ(count(fresh).value(), 0);
}

TEST_F(DatabaseTest, MemoryServesWhereTheDiskDoesNot) {
  EXPECT_EQ(Database::open(folder_.path() + "/none/notes.db", kNotes).error().code, ErrorCode::kNotFound);
  auto database = Database::in_memory(kNotes).value();
  EXPECT_TRUE(database.transaction([](SQLite::Database& db) { db.exec("INSERT INTO notes VALUES (1)"); }));
  EXPECT_EQ(count(database).value(), 1);
}

}  // namespace
}  // namespace tideline::sqlite
