#include "control/dashboard/visit_store.h"

#include <algorithm>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/sqlite/database.h"

namespace tideline::page {
namespace {

// Snapshots have a table of their own, so that a search reads none. So do boxes, which the trigger deletes with their visit.
constexpr sqlite::Format kVisitFormat{
    .name = "visit history",
    .application_id = 0x54646c56,  // "TdlV"
    .version = 1,
    .schema =
        "CREATE TABLE IF NOT EXISTS visits (number INTEGER PRIMARY KEY AUTOINCREMENT, id TEXT UNIQUE, task TEXT, source TEXT,"
        " zone TEXT, label TEXT, track INTEGER, start_ms INTEGER, end_ms INTEGER, reason TEXT, snapshot_ms INTEGER,"
        " stored_ms INTEGER, bytes INTEGER);"
        "CREATE INDEX IF NOT EXISTS visits_by_age ON visits (stored_ms);"
        "CREATE TABLE IF NOT EXISTS snapshots (number INTEGER PRIMARY KEY, jpeg BLOB);"
        "CREATE TABLE IF NOT EXISTS boxes (number INTEGER PRIMARY KEY, x1 REAL, y1 REAL, x2 REAL, y2 REAL);"
        "CREATE TABLE IF NOT EXISTS clock (id INTEGER PRIMARY KEY, time_ms INTEGER);"
        "CREATE TABLE IF NOT EXISTS retention (name TEXT PRIMARY KEY, value INTEGER);"
        "CREATE TRIGGER IF NOT EXISTS delete_box AFTER DELETE ON visits BEGIN DELETE FROM boxes WHERE number = old.number; END",
    .shrinks = true};

// A row with its index entries, and the unused part of a snapshot's last page.
constexpr std::int64_t kVisitRowBytes = 512;
constexpr std::int64_t kSnapshotSlackBytes = 2048;
// A smaller difference between the clocks is not worth rewriting every row.
constexpr std::int64_t kClockStepMsMin = 10'000;
constexpr int kRetentionPerDowntime = 10;
// Keeps a damaged value from overflowing.
constexpr std::chrono::hours kRetentionAgeMax = std::chrono::days(36'500);
// Further words of a search are taken as one phrase.
constexpr std::size_t kSearchWordsMax = 16;

std::int64_t or_any(std::int64_t limit) { return limit > 0 ? limit : std::numeric_limits<std::int64_t>::max(); }

std::vector<std::string> search_words(const std::string& text) {
  std::vector<std::string> words;
  for (std::size_t first = text.find_first_not_of(' '); first != std::string::npos;) {
    const std::size_t end = words.size() + 1 < kSearchWordsMax ? text.find(' ', first) : std::string::npos;
    words.push_back(text.substr(first, end - first));
    first = text.find_first_not_of(' ', end);
  }
  return words;
}

// Deletes the visits that `select` returns as (number, bytes), until `is_enough`. Returns their number.
template <typename IsEnough>
std::size_t delete_visits(SQLite::Database& db, SQLite::Statement& select, std::int64_t& bytes, const IsEnough& is_enough) {
  std::vector<std::int64_t> numbers;
  while (!is_enough() && select.executeStep()) {
    numbers.push_back(select.getColumn(0).getInt64());
    bytes -= select.getColumn(1).getInt64();
  }
  select.reset();
  for (const char* text : {"DELETE FROM visits WHERE number = ?", "DELETE FROM snapshots WHERE number = ?"}) {
    SQLite::Statement remove(db, text);
    for (const std::int64_t number : numbers) {
      remove.bind(1, number);
      remove.exec();
      remove.reset();
    }
  }
  return numbers.size();
}

// Some files do not store their limits. One that exceeds a default had a higher one, and gets one that covers its visits.
GivenRetention with_inferred_limits(SQLite::Database& db, GivenRetention given, Bytes bytes) {
  const auto is_stored = [&](const char* name) {
    return db.execAndGet(fmt::format("SELECT count(*) FROM retention WHERE name = '{}'", name)).getInt() > 0;
  };
  const VisitRetention defaults;
  const auto oldest = std::chrono::ceil<std::chrono::days>(std::clamp<std::chrono::milliseconds>(
      std::chrono::milliseconds(
          db.execAndGet("SELECT max(max(stored_ms), coalesce((SELECT time_ms FROM clock), 0)) - min(stored_ms) FROM visits")
              .getInt64()),
      {}, kRetentionAgeMax));
  if (!given.age && !is_stored("hours") && oldest > defaults.age + std::chrono::days(1)) {
    // With the downtime that this start may count.
    const std::chrono::days age = oldest + oldest / (kRetentionPerDowntime - 1) + std::chrono::days(1);
    given.age = age;
    log(LogLevel::kWarning, fmt::format("the visit history has {} days of visits and no stored limit: it now keeps {} days; "
                                        "give --history-days once to change that",
                                        oldest.count(), age.count()));
  }
  if (!given.bytes && !is_stored("bytes") && bytes > defaults.bytes) {
    given.bytes = bytes + defaults.bytes;
    log(LogLevel::kWarning, fmt::format("the visit history exceeds the default size and has no stored limit: it now keeps {} MB; "
                                        "give --history-bytes once to change that",
                                        *given.bytes / 1'000'000));
  }
  return given;
}

}  // namespace

VisitStore::VisitStore(std::unique_ptr<sqlite::Database> database) : database_(std::move(database)) {}
VisitStore::VisitStore(VisitStore&&) noexcept = default;
VisitStore& VisitStore::operator=(VisitStore&&) noexcept = default;
VisitStore::~VisitStore() = default;

Result<VisitStore> VisitStore::open(const std::string& path) {
  TIDELINE_TRY(sqlite::Database database,
               path.empty() ? sqlite::Database::in_memory(kVisitFormat) : sqlite::Database::open(path, kVisitFormat));
  VisitStore store(std::make_unique<sqlite::Database>(std::move(database)));
  TIDELINE_CHECK_OK(store.database_->run([&](SQLite::Database& db) {
    db.exec("UPDATE visits SET reason = 'crash' WHERE reason = ''");
    store.bytes_ = db.execAndGet("SELECT coalesce(sum(bytes), 0) FROM visits").getInt64();
  }));
  return store;
}

Result<VisitRetention> VisitStore::update_retention(const GivenRetention& given) {
  VisitRetention retention;
  TIDELINE_CHECK_OK(database_->transaction([&](SQLite::Database& db) {
    const auto write = [&](const char* name, std::int64_t value) {
      SQLite::Statement replace(db, "REPLACE INTO retention VALUES (?, ?)");
      replace.bind(1, name);
      replace.bind(2, value);
      replace.exec();
    };
    const auto [age, bytes] = with_inferred_limits(db, given, static_cast<Bytes>(std::max<std::int64_t>(bytes_, 0)));
    if (age) write("hours", age->count());
    if (bytes) write("bytes", static_cast<std::int64_t>(std::min<Bytes>(*bytes, std::numeric_limits<std::int64_t>::max())));
    for (SQLite::Statement select(db, "SELECT name, value FROM retention"); select.executeStep();) {
      const std::string name = select.getColumn(0).getString();
      const std::int64_t value = select.getColumn(1).getInt64();
      if (name == "hours" && value > 0) retention.age = std::min(std::chrono::hours(value), kRetentionAgeMax);
      if (name == "bytes" && value > 0) retention.bytes = static_cast<Bytes>(value);
    }
  }));
  return retention;
}

Status VisitStore::put(const VisitRecord& visit, const std::string& jpeg, std::int64_t now_ms) {
  std::int64_t bytes = bytes_;
  TIDELINE_CHECK_OK(database_->transaction([&](SQLite::Database& db) {
    SQLite::Statement upsert(
        db,
        "INSERT INTO visits VALUES (NULL, ?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, 0, ?10, 0) ON CONFLICT (id) DO UPDATE SET"
        " label = ?5, end_ms = iif(?9 = '', end_ms, ?8), reason = iif(?9 = '', reason, ?9) RETURNING number, bytes");
    int position = 0;
    for (const std::string* text : {&visit.id, &visit.task, &visit.source, &visit.zone, &visit.label})
      upsert.bind(++position, *text);
    for (const std::int64_t number : {visit.track, visit.start_ms, visit.end_ms}) upsert.bind(++position, number);
    upsert.bind(++position, visit.reason);
    upsert.bind(++position, now_ms);
    upsert.executeStep();
    const std::int64_t number = upsert.getColumn(0).getInt64(), before = upsert.getColumn(1).getInt64();
    upsert.reset();
    if (jpeg.empty() && before > 0) return;
    const std::int64_t after = kVisitRowBytes + (jpeg.empty() ? 0 : static_cast<std::int64_t>(jpeg.size()) + kSnapshotSlackBytes);
    SQLite::Statement update(db, "UPDATE visits SET bytes = ?, snapshot_ms = ? WHERE number = ?");
    update.bind(1, after);
    update.bind(2, jpeg.empty() ? std::int64_t{0} : std::max<std::int64_t>(visit.snapshot_ms, 1));
    update.bind(3, number);
    update.exec();
    bytes += after - before;
    if (jpeg.empty()) return;
    SQLite::Statement replace(db, "REPLACE INTO snapshots VALUES (?, ?)");
    replace.bind(1, number);
    replace.bind(2, static_cast<const void*>(jpeg.data()), static_cast<int>(jpeg.size()));
    replace.exec();
    SQLite::Statement box(db, "REPLACE INTO boxes VALUES (?, ?, ?, ?, ?)");
    box.bind(1, number);
    for (std::size_t i = 0; visit.box && i < visit.box->size(); ++i) box.bind(static_cast<int>(i) + 2, (*visit.box)[i]);
    box.exec();
  }));
  bytes_ = bytes;
  return {};
}

Status VisitStore::follow_clock(const VisitRetention& retention, std::int64_t now_ms, std::chrono::steady_clock::time_point now) {
  const std::int64_t offset_ms = now_ms - std::chrono::duration_cast<std::chrono::milliseconds>(now.time_since_epoch()).count();
  std::int64_t step_ms = offset_ms - clock_offset_ms_.value_or(offset_ms);
  TIDELINE_CHECK_OK(database_->transaction([&](SQLite::Database& db) {
    if (!clock_offset_ms_) {
      // A stored file may have visits whose clock was not recorded.
      SQLite::Statement gap(
          db,
          "SELECT ? - max(stored_ms, coalesce((SELECT time_ms FROM clock), stored_ms)) FROM visits ORDER BY number DESC LIMIT 1");
      gap.bind(1, now_ms);
      const std::int64_t gap_ms = gap.executeStep() ? gap.getColumn(0).getInt64() : 0;
      step_ms =
          gap_ms - std::clamp<std::int64_t>(gap_ms, 0, std::chrono::milliseconds(retention.age).count() / kRetentionPerDowntime);
    }
    const auto write = [&](const char* text, std::int64_t value) {
      SQLite::Statement statement(db, text);
      statement.bind(1, value);
      statement.exec();
    };
    if (step_ms > -kClockStepMsMin && step_ms < kClockStepMsMin) step_ms = 0;
    if (step_ms != 0) write("UPDATE visits SET stored_ms = stored_ms + ?", step_ms);
    write("REPLACE INTO clock VALUES (0, ?)", now_ms);
  }));
  if (!clock_offset_ms_ || step_ms != 0) clock_offset_ms_ = offset_ms;
  return {};
}

Result<std::size_t> VisitStore::prune(const VisitRetention& retention, std::int64_t now_ms) {
  std::int64_t bytes = bytes_;
  std::size_t deleted = 0;
  TIDELINE_CHECK_OK(database_->transaction([&](SQLite::Database& db) {
    SQLite::Statement expired(db, "SELECT number, bytes FROM visits WHERE stored_ms < ?");
    expired.bind(1, now_ms - std::chrono::milliseconds(retention.age).count());
    deleted += delete_visits(db, expired, bytes, [] { return false; });
    SQLite::Statement oldest(db, "SELECT number, bytes FROM visits ORDER BY number");
    deleted += delete_visits(db, oldest, bytes, [&] { return std::cmp_less_equal(bytes, retention.bytes); });
    if (deleted > 0) db.exec("PRAGMA incremental_vacuum");
  }));
  bytes_ = bytes;
  return deleted;
}

Result<std::vector<VisitRecord>> VisitStore::list(const VisitQuery& query) {
  std::vector<VisitRecord> visits;
  TIDELINE_CHECK_OK(database_->run([&](SQLite::Database& db) {
    const std::vector<std::string> words = search_words(query.text);
    std::string sql =
        "SELECT number, id, task, source, zone, label, track, start_ms, end_ms, reason, snapshot_ms, x1, y1, x2, y2"
        " FROM visits LEFT JOIN boxes USING (number) WHERE number < ? AND start_ms <= ?";
    // The searched text ends with the title that the page shows: "person in drive".
    for (std::size_t i = 0; i < words.size(); ++i)
      sql += " AND instr(lower(task || ' ' || label || ' in ' || zone), lower(?)) > 0";
    SQLite::Statement select(db, sql + " ORDER BY number DESC LIMIT ?");
    int position = 0;
    for (const std::int64_t limit : {query.before, query.until_ms}) select.bind(++position, or_any(limit));
    for (const std::string& word : words) select.bind(++position, word);
    select.bind(++position, static_cast<std::int64_t>(query.count));
    while (select.executeStep()) {
      const auto text = [&](int column) { return select.getColumn(column).getString(); };
      const auto number = [&](int column) { return select.getColumn(column).getInt64(); };
      visits.push_back(
          {number(0), text(1), text(2), text(3), text(4), text(5), number(6), number(7), number(8), text(9), number(10)});
      const auto real = [&](int column) { return select.getColumn(column).getDouble(); };
      if (!select.getColumn(11).isNull()) visits.back().box = {real(11), real(12), real(13), real(14)};
    }
  }));
  return visits;
}

Result<std::string> VisitStore::snapshot(std::int64_t number) {
  std::string jpeg;
  TIDELINE_CHECK_OK(database_->run([&](SQLite::Database& db) {
    SQLite::Statement select(db, "SELECT jpeg FROM snapshots WHERE number = ?");
    select.bind(1, number);
    if (select.executeStep()) jpeg = select.getColumn(0).getString();
  }));
  return jpeg;
}

bool VisitStore::is_in_place() const { return database_->path().empty() || database_->is_in_place(); }

}  // namespace tideline::page
