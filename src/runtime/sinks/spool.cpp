#include "runtime/sinks/spool.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "core/sqlite/database.h"

namespace tideline::answers {
namespace {

// A node discards its copy of an event once that is committed here, so commits are synced.
constexpr sqlite::Format kSpoolFormat{
    .name = "event spool",
    .application_id = 0x5464416e,  // "TdAn"
    .version = 2,
    .schema = "CREATE TABLE IF NOT EXISTS events (id INTEGER PRIMARY KEY, topic TEXT, line TEXT, task TEXT, source TEXT)",
    .sync_commits = true};
constexpr sqlite::Format kInputSpoolFormat{.name = "input spool",
                                           .application_id = 0x5464496e,  // "TdIn"
                                           .version = kSpoolFormat.version,
                                           .schema = kSpoolFormat.schema};

// Rows of version 1 have task and source only in their line.
std::string field_of_line(const char* key) {
  return fmt::format("CASE WHEN json_valid(line) THEN json_extract(line, '$.{}') END", key);
}

// The count says how many events a damaged file has cost.
void write_info(SQLite::Database& db, const std::string& destination, std::uint64_t size) {
  db.exec("CREATE TABLE IF NOT EXISTS info (id INTEGER PRIMARY KEY, destination TEXT, events INTEGER)");
  SQLite::Statement replace(db, "REPLACE INTO info VALUES (1, ?, ?)");
  replace.bind(1, destination);
  replace.bind(2, static_cast<std::int64_t>(size));
  replace.exec();
}

}  // namespace

Spool::Spool(sqlite::Database database, std::string destination)
    : database_(std::make_unique<sqlite::Database>(std::move(database))),
      destination_(std::move(destination)),
      version_(database_->version()) {}
Spool::Spool(Spool&&) noexcept = default;
Spool& Spool::operator=(Spool&&) noexcept = default;
Spool::~Spool() = default;

Result<Spool> Spool::open(const std::string& path, const std::string& destination, Use use) {
  TIDELINE_TRY(sqlite::Database database, sqlite::Database::open(path, use == Use::kInput ? kInputSpoolFormat : kSpoolFormat));
  Spool spool(std::move(database), destination);
  // A damaged page must not cost the other pages: if the rows cannot be counted, a recorded or estimated size will do, and the
  // damage is reported by the read that meets it.
  (void)spool.database_->run([&](SQLite::Database& db) {
    spool.last_row_ = db.execAndGet("SELECT max(id) FROM events").getInt64();
    const std::int64_t first_row = db.execAndGet("SELECT min(id) FROM events").getInt64();
    if (first_row > 0) spool.size_ = static_cast<std::uint64_t>(spool.last_row_ - first_row + 1);
  });
  (void)spool.database_->run([&](SQLite::Database& db) {
    if (!db.tableExists("info")) return;
    SQLite::Statement info(db, "SELECT destination, events FROM info");
    if (!info.executeStep()) return;
    if (destination.empty()) spool.destination_ = info.getColumn(0).getString();
    spool.size_ = static_cast<std::uint64_t>(std::max<std::int64_t>(0, info.getColumn(1).getInt64()));
  });
  const Status counted = spool.database_->run([&](SQLite::Database& db) {
    spool.size_ = static_cast<std::uint64_t>(db.execAndGet("SELECT count(*) FROM events").getInt64());
  });
  if (!counted) spool.size_ = std::max<std::uint64_t>(spool.size_, 1);
  return spool;
}

bool Spool::is_in_place() const { return database_->is_in_place(); }

Result<std::int64_t> Spool::commit(std::span<const std::int64_t> remove, std::span<const Event* const> add) {
  const bool upgrades = version_ < kSpoolFormat.version && !add.empty();
  std::uint64_t size = size_ + add.size();
  TIDELINE_CHECK_OK(database_->transaction([&](SQLite::Database& db) {
    SQLite::Statement erase(db, "DELETE FROM events WHERE id = ?");
    for (const std::int64_t row : remove) {
      erase.bind(1, row);
      if (erase.exec() > 0 && size > 0) --size;
      erase.reset();
    }
    if (upgrades)
      db.exec(
          fmt::format("ALTER TABLE events ADD COLUMN task TEXT; ALTER TABLE events ADD COLUMN source TEXT;"
                      "UPDATE events SET task = {}, source = {}; PRAGMA user_version = {}",
                      field_of_line("task"), field_of_line("source"), kSpoolFormat.version));
    write_info(db, destination_, size);
    if (add.empty()) return;
    SQLite::Statement insert(db, "INSERT INTO events (id, task, source, line) VALUES (?, ?, ?, ?)");
    std::int64_t row = last_row_;
    for (const Event* event : add) {
      insert.bind(1, ++row);
      insert.bindNoCopy(2, event->task);
      insert.bindNoCopy(3, event->source);
      insert.bindNoCopy(4, event->line);
      insert.exec();
      insert.reset();
    }
  }));
  if (upgrades) version_ = kSpoolFormat.version;
  size_ = size;
  return std::exchange(last_row_, last_row_ + static_cast<std::int64_t>(add.size())) + 1;
}

// What was read before an error stays in `events`.
Status Spool::select(std::int64_t row, const char* order, std::int64_t count, std::uint64_t bytes,
                     std::vector<SpooledEvent>& events) {
  const std::string names = version_ == 1 ? field_of_line("task") + ", " + field_of_line("source") : "task, source";
  return database_->run([&](SQLite::Database& db) {
    SQLite::Statement rows(
        db, fmt::format("SELECT id, {}, line, topic FROM events WHERE id > ? ORDER BY id {} LIMIT ?", names, order));
    rows.bind(1, row);
    rows.bind(2, count);
    for (std::uint64_t taken = 0; taken < bytes && rows.executeStep(); taken += events.back().event.line.size())
      events.push_back({.row = rows.getColumn(0).getInt64(),
                        .event = {.task = rows.getColumn(1).getString(),
                                  .source = rows.getColumn(2).getString(),
                                  .line = rows.getColumn(3).getString()},
                        .topic = rows.getColumn(4).getString()});
  });
}

Result<std::vector<SpooledEvent>> Spool::read(std::int64_t row, std::size_t count, std::uint64_t bytes) {
  std::vector<SpooledEvent> events;
  TIDELINE_CHECK_OK(select(row, "ASC", static_cast<std::int64_t>(count), bytes, events));
  return events;
}

std::vector<SpooledEvent> Spool::salvage(std::int64_t row) {
  constexpr std::int64_t kNoLimit = -1;
  std::vector<SpooledEvent> events;
  if (select(row, "ASC", kNoLimit, UINT64_MAX, events)) return events;
  std::vector<SpooledEvent> tail;
  (void)select(events.empty() ? row : events.back().row, "DESC", kNoLimit, UINT64_MAX, tail);  // ends at the damage, too
  std::move(tail.rbegin(), tail.rend(), std::back_inserter(events));
  return events;
}

void Spool::discard() {
  const std::string path = database_->path();
  const bool is_ours = database_->is_in_place();
  database_.reset();
  if (!is_ours) return;
  std::error_code ignored;
  for (const char* suffix : {"", "-wal", "-shm"}) std::filesystem::remove(path + suffix, ignored);
}

}  // namespace tideline::answers
