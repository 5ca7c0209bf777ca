#include "node/streams/stream_file.h"

#include <algorithm>
#include <optional>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/base/text.h"
#include "core/sqlite/database.h"
#include "net/wire/stored_messages.h"

namespace tideline::streams {
namespace {

constexpr sqlite::Format kStreamFileFormat{
    .name = "result store",
    .application_id = 0x54646c53,  // "TdlS"
    .version = 1,
    .schema =
        "CREATE TABLE IF NOT EXISTS streams (place INTEGER PRIMARY KEY, id BLOB NOT NULL UNIQUE, request BLOB NOT NULL,"
        " inputs BLOB NOT NULL, run INTEGER NOT NULL, paused INTEGER NOT NULL DEFAULT 0, reserved INTEGER NOT NULL DEFAULT 1,"
        " lost INTEGER NOT NULL DEFAULT 0, silent_s INTEGER NOT NULL DEFAULT 0);"
        "CREATE TABLE IF NOT EXISTS answers (key INTEGER PRIMARY KEY, head BLOB NOT NULL, payload BLOB NOT NULL);",
    .shrinks = true};
// How many results each stream has, so that damage can be counted. It is created by the first write and not with the schema, so
// that a file of an earlier release opens on a full disk.
constexpr const char* kBacklogTable = "CREATE TABLE IF NOT EXISTS backlog (place INTEGER PRIMARY KEY, results INTEGER NOT NULL)";

// Created with the first stream that has an owner.
constexpr const char* kOwnersTable = "CREATE TABLE IF NOT EXISTS owners (id BLOB PRIMARY KEY, name TEXT NOT NULL)";

// A result's own fields.
constexpr Bytes kResultOwnBytes = 200;
constexpr std::int64_t kPlaceMax = (std::int64_t{1} << 22) - 1;
// Past a damaged page each probe skips this fraction of the distance so far.
constexpr std::uint64_t kProbeFraction = 64;

std::int64_t key_of(const StreamRecord& stream, std::uint64_t number) {
  return stream.place << 40 | static_cast<std::int64_t>(std::min(number, kResultNumberMax));
}
std::uint64_t number_in(const SQLite::Column& key) { return static_cast<std::uint64_t>(key.getInt64()) & kResultNumberMax; }
std::uint64_t count_in(const SQLite::Column& column) {
  return static_cast<std::uint64_t>(std::max<std::int64_t>(0, column.getInt64()));
}
std::span<const std::byte> bytes_in(std::string_view text) { return std::as_bytes(std::span(text)); }

// The bytes must outlive the statement's execution.
void bind_blob(SQLite::Statement& statement, int index, std::span<const std::byte> bytes) {
  statement.bindNoCopy(index, bytes.empty() ? "" : static_cast<const void*>(bytes.data()), static_cast<int>(bytes.size()));
}

// SQLite does not notice damage inside a value.
std::uint64_t checksum_of(std::string_view payload) { return std::uint64_t{1} << 32U | wire::crc32c(bytes_in(payload)); }

// Of a row that begins with key and head.
std::optional<wire::StoredResult> head_in(const SQLite::Statement& row, const StreamRecord& stream, std::size_t payload_bytes) {
  auto head = wire::decode_stored(bytes_in(row.getColumn(1).getString()), payload_bytes);
  if (!head || head->answer.number != number_in(row.getColumn(0))) return std::nullopt;
  if (head->run == 0) head->run = stream.first_run;
  return std::move(*head);
}

// Of a row with key, head and payload.
std::optional<KeptAnswer> result_in(const SQLite::Statement& row, const StreamRecord& stream) {
  std::string payload = row.getColumn(2).getString();
  auto head = head_in(row, stream, payload.size());
  if (!head || (head->checksum != 0 && head->checksum != checksum_of(payload))) return std::nullopt;
  return KeptAnswer{std::move(head->answer), std::move(payload), head->run};
}

// Database::run() reports it as damage.
[[noreturn]] void throw_unreadable(const char* what) { throw SQLite::Exception(fmt::format("{} cannot be decoded", what)); }

constexpr const char* kSelectStreams =
    "SELECT place, id, request, inputs, run, paused, reserved, lost, silent_s FROM streams ORDER BY place";

std::optional<StreamRecord> record_in(const SQLite::Statement& row) {
  StreamRecord record;
  record.place = row.getColumn(0).getInt64();
  const std::string id = row.getColumn(1).getString();
  record.request = row.getColumn(2).getString();
  record.inputs = row.getColumn(3).getString();
  record.first_run = count_in(row.getColumn(4));
  record.is_paused = row.getColumn(5).getInt64() != 0;
  record.reserved = std::max<std::uint64_t>(1, count_in(row.getColumn(6)));
  record.lost = count_in(row.getColumn(7));
  record.silent = std::chrono::seconds(std::min<std::uint64_t>(count_in(row.getColumn(8)), std::uint64_t{1} << 31U));
  if (record.place < 1 || record.place > kPlaceMax || id.size() != record.id.bytes.size() || record.reserved > kResultNumberMax)
    return std::nullopt;
  std::copy(id.begin(), id.end(), record.id.bytes.begin());
  return record;
}

std::string select_owner(const Sha256& id) { return fmt::format("SELECT name FROM owners WHERE id = x'{}'", id.hex()); }

void write_owner(SQLite::Database& db, const Sha256& id, const std::string& owner) {
  if (owner.empty()) {
    if (db.tableExists("owners")) db.exec(fmt::format("DELETE FROM owners WHERE id = x'{}'", id.hex()));
    return;
  }
  db.exec(kOwnersTable);
  SQLite::Statement insert(db, "INSERT OR REPLACE INTO owners VALUES (?, ?)");
  bind_blob(insert, 1, std::as_bytes(std::span(id.bytes)));
  insert.bind(2, owner);
  insert.exec();
}

void insert_result(SQLite::Statement& insert, const StreamRecord& stream, const KeptAnswer& kept) {
  std::vector<std::byte> head;
  // A head that cannot be encoded is stored empty, and is then counted like a damaged one.
  if (!wire::encode_stored({kept.answer, kept.run, checksum_of(kept.payload)}, head)) head.clear();
  insert.reset();
  insert.bind(1, key_of(stream, kept.answer.number));
  bind_blob(insert, 2, head);
  bind_blob(insert, 3, bytes_in(kept.payload));
  insert.exec();
}
constexpr const char* kInsertResult = "INSERT OR REPLACE INTO answers VALUES (?, ?, ?)";

void write_record(SQLite::Database& db, const StreamRecord& stream, bool with_definition, std::uint64_t results) {
  if (with_definition) {
    SQLite::Statement define(db, "INSERT OR REPLACE INTO streams (place, id, request, inputs, run) VALUES (?, ?, ?, ?, ?)");
    define.bind(1, stream.place);
    bind_blob(define, 2, std::as_bytes(std::span(stream.id.bytes)));
    bind_blob(define, 3, bytes_in(stream.request));
    bind_blob(define, 4, bytes_in(stream.inputs));
    define.bind(5, static_cast<std::int64_t>(stream.first_run));
    define.exec();
    write_owner(db, stream.id, stream.owner);
  }
  // SQLite writes no page whose content stays the same.
  db.exec(fmt::format(
      "UPDATE streams SET paused = {}, reserved = {}, lost = {}, silent_s = {} WHERE place = {};"
      "INSERT INTO backlog VALUES ({}, {}) ON CONFLICT (place) DO UPDATE SET results = excluded.results",
      stream.is_paused ? 1 : 0, stream.reserved, stream.lost, stream.silent.count(), stream.place, stream.place, results));
}

// Reads a damaged file as far as it can be read. Errors are expected here; the caller counts what is missing.
class DamagedFile {
 public:
  explicit DamagedFile(const std::string& path) {
    try {
      db_.emplace(path, SQLite::OPEN_READWRITE);
      // With writable_schema SQLite also reads a file that is shorter than its header says.
      db_->exec("PRAGMA trusted_schema=OFF; PRAGMA locking_mode=EXCLUSIVE; PRAGMA writable_schema=ON; PRAGMA cell_size_check=ON");
    } catch (const SQLite::Exception& exception) {
      log(LogLevel::kWarning, fmt::format("nothing can be recovered from {}: {}", printable(path, 400), exception.what()));
      db_.reset();
    }
  }

  // Calls `visit` for the rows up to the first error; false if there was one.
  bool rows(const std::string& sql, const std::function<void(const SQLite::Statement&)>& visit) {
    std::optional<SQLite::Statement> query;
    const auto step = [&]() -> std::optional<bool> {
      try {
        if (!query) query.emplace(*db_, sql);
        return query->executeStep();
      } catch (const SQLite::Exception& exception) {
        if (logs(LogLevel::kDebug)) log(LogLevel::kDebug, fmt::format("skipping a damaged page: {}", exception.what()));
        return std::nullopt;
      }
    };
    while (db_) {
      const std::optional<bool> has_row = step();
      if (!has_row || !*has_row) return has_row.has_value();
      visit(*query);
    }
    return false;
  }

  // Visits each readable result after that number once, in no particular order; false if some could not be read. After an error
  // it probes ahead until a row can be read, and goes back from there to the other end of the damage.
  bool results(const StreamRecord& stream, std::uint64_t after, const std::function<void(const KeptAnswer&)>& visit) {
    bool is_whole = true;
    std::uint64_t good = after;  // all readable results up to here have been visited
    const auto range = [&](std::uint64_t from, std::uint64_t to, const char* order, std::uint64_t* last) {
      const std::string sql = fmt::format("SELECT key, head, payload FROM answers WHERE key > {} AND key <= {} ORDER BY key {}",
                                          key_of(stream, from), key_of(stream, to), order);
      return rows(sql, [&](const SQLite::Statement& row) {
        if (last != nullptr) *last = std::max(*last, number_in(row.getColumn(0)));
        const auto kept = result_in(row, stream);
        is_whole = is_whole && kept.has_value();
        if (kept) visit(*kept);
      });
    };
    for (std::uint64_t from = after; from < kResultNumberMax;) {
      std::uint64_t last = from;
      const bool has_ended = range(from, kResultNumberMax, "ASC", &last);
      if (has_ended || last > from) {
        if (from > good) (void)range(good, from, "DESC", nullptr);
        good = last;
      }
      if (has_ended) break;
      is_whole = false;
      from = last + 1 + (last - good) / kProbeFraction;
    }
    return is_whole;
  }

 private:
  std::optional<SQLite::Database> db_;
};

// Copies the results of one stream, and counts the missing ones. `expected`: how many there were, if that is known.
void salvage_results(DamagedFile& from, SQLite::Database& to, StreamFile::Salvaged& stream,
                     std::optional<std::uint64_t> expected) {
  StreamRecord& record = stream.record;
  SQLite::Statement insert(to, kInsertResult);
  std::uint64_t found = 0, covered = 0, first = kResultNumberMax, last = 0;
  const bool is_whole = from.results(record, stream.released, [&](const KeptAnswer& kept) {
    insert_result(insert, record, kept);
    ++found;
    const std::uint64_t numbers = std::max(1U, kept.answer.failed);
    covered += numbers;
    first = std::min(first, kept.answer.number + 1 - numbers);
    last = std::max(last, kept.answer.number);
  });
  // Without a count, as in the files of earlier releases, the gaps between the numbers are the best estimate.
  const std::uint64_t span = found > 0 ? last + 1 - first : 0;
  const std::uint64_t gaps = is_whole ? 0 : std::max<std::uint64_t>(found > 0 ? 1 : 0, span - std::min(span, covered));
  stream.missing = expected ? *expected - std::min(*expected, found) : gaps;
  record.reserved = std::max(record.reserved, last + 1);
  record.stored = {.count = found};
}

}  // namespace

void Extent::add(std::size_t payload_bytes) {
  ++count;
  bytes += kResultOwnBytes + payload_bytes;
}

void Extent::remove(const Extent& part) {
  count -= std::min(count, part.count);
  bytes -= std::min(bytes, part.bytes);
}

void StreamRecord::note_stored(std::uint64_t run, std::uint64_t number, std::size_t payload_bytes) {
  stored.add(payload_bytes);
  if (runs.empty() || runs.back().id != run) runs.push_back({.id = run});
  runs.back().last = number;
}

StreamFile::StreamFile(sqlite::Database database) : database_(std::make_unique<sqlite::Database>(std::move(database))) {}
StreamFile::~StreamFile() = default;

Result<std::unique_ptr<StreamFile>> StreamFile::open(const std::string& path) {
  TIDELINE_TRY(sqlite::Database database, sqlite::Database::open(path, kStreamFileFormat));
  return std::unique_ptr<StreamFile>(new StreamFile(std::move(database)));
}

bool StreamFile::is_in_place() const { return database_->is_in_place(); }

Result<std::vector<StreamRecord>> StreamFile::load() {
  std::vector<StreamRecord> records;
  TIDELINE_CHECK_OK(database_->run([&](SQLite::Database& db) {
    const bool has_owners = db.tableExists("owners");
    SQLite::Statement streams(db, kSelectStreams);
    while (streams.executeStep()) {
      auto record = record_in(streams);
      if (!record) throw_unreadable("a stream");
      if (has_owners) {
        SQLite::Statement owner(db, select_owner(record->id));
        if (owner.executeStep()) record->owner = owner.getColumn(0).getString();
      }
      // Payloads are not read here: they may be a gigabyte.
      SQLite::Statement rows(db, "SELECT key, head, length(payload) FROM answers WHERE key > ? AND key <= ? ORDER BY key");
      rows.bind(1, key_of(*record, 0));
      rows.bind(2, key_of(*record, kResultNumberMax));
      while (rows.executeStep()) {
        const std::uint64_t payload_bytes = count_in(rows.getColumn(2));
        const auto head = head_in(rows, *record, payload_bytes);
        if (!head) throw_unreadable("a result");
        record->note_stored(head->run, head->answer.number, payload_bytes);
      }
      records.push_back(std::move(*record));
    }
  }));
  return records;
}

Status StreamFile::read(const StreamRecord& stream, std::uint64_t after, const std::function<bool(KeptAnswer)>& visit) {
  return database_->run([&](SQLite::Database& db) {
    SQLite::Statement rows(db, "SELECT key, head, payload FROM answers WHERE key > ? AND key <= ? ORDER BY key");
    rows.bind(1, key_of(stream, after));
    rows.bind(2, key_of(stream, stream.newest()));
    for (std::uint64_t last = after; last < stream.newest();) {
      auto kept = rows.executeStep() ? result_in(rows, stream) : std::nullopt;
      if (!kept) throw_unreadable("a result");
      last = kept->answer.number;
      if (!visit(std::move(*kept))) return;
    }
  });
}

Result<Extent> StreamFile::measure(const StreamRecord& stream, std::uint64_t after, std::uint64_t last) {
  Extent extent;
  TIDELINE_CHECK_OK(database_->run([&](SQLite::Database& db) {
    SQLite::Statement rows(db, "SELECT length(payload) FROM answers WHERE key > ? AND key <= ?");
    rows.bind(1, key_of(stream, after));
    rows.bind(2, key_of(stream, last));
    while (rows.executeStep()) extent.add(count_in(rows.getColumn(0)));
  }));
  return extent;
}

Result<std::uint64_t> StreamFile::number_after(const StreamRecord& stream, std::uint64_t after, std::uint64_t skip) {
  std::uint64_t number = 0;
  TIDELINE_CHECK_OK(database_->run([&](SQLite::Database& db) {
    number =
        number_in(db.execAndGet(fmt::format("SELECT key FROM answers WHERE key > {} AND key <= {} ORDER BY key LIMIT 1 OFFSET {}",
                                            key_of(stream, after), key_of(stream, kResultNumberMax), skip)));
  }));
  return number;
}

Status StreamFile::write(const std::vector<Sha256>& removed, const std::vector<Change>& changes, bool sync) {
  TIDELINE_CHECK_OK(
      database_->run([&](SQLite::Database& db) { db.exec(sync ? "PRAGMA synchronous=FULL" : "PRAGMA synchronous=NORMAL"); }));
  Status written = database_->transaction([&](SQLite::Database& db) {
    db.exec(kBacklogTable);
    const auto delete_results = [&](const StreamRecord& stream, std::uint64_t last) {
      db.exec(fmt::format("DELETE FROM answers WHERE key BETWEEN {} AND {}", key_of(stream, 0), key_of(stream, last)));
    };
    for (const Sha256& id : removed) {
      StreamRecord stream;
      stream.place = db.execAndGet(fmt::format("SELECT (SELECT place FROM streams WHERE id = x'{}')", id.hex())).getInt64();
      delete_results(stream, kResultNumberMax);
      db.exec(fmt::format("DELETE FROM streams WHERE place = {0}; DELETE FROM backlog WHERE place = {0}", stream.place));
      write_owner(db, id, {});
    }
    SQLite::Statement insert(db, kInsertResult);
    bool has_deleted = !removed.empty();
    for (const Change& change : changes) {
      write_record(db, *change.stream, change.with_definition, change.stream->stored.count + change.added.size());
      if (change.delete_up_to > 0) delete_results(*change.stream, change.delete_up_to);
      has_deleted = has_deleted || change.delete_up_to > 0;
      for (const auto& kept : change.added) insert_result(insert, *change.stream, *kept);
    }
    if (has_deleted) db.exec(removed.empty() ? "PRAGMA incremental_vacuum(256)" : "PRAGMA incremental_vacuum");
  });
  // After a checkpoint the log's space is reused, so that results can be deleted from a full disk.
  if (!written && written.error().code == ErrorCode::kNotFound)
    (void)database_->run([](SQLite::Database& db) { db.exec("PRAGMA wal_checkpoint(RESTART)"); });
  return written;
}

Result<std::unique_ptr<StreamFile>> StreamFile::salvage(const std::string& path, const std::string& damaged,
                                                        std::vector<Salvaged>& streams) {
  DamagedFile from(damaged);
  std::vector<std::optional<std::uint64_t>> expected;
  for (const Salvaged& stream : streams) expected.emplace_back(stream.record.stored.count);
  if (streams.empty()) {
    (void)from.rows(kSelectStreams, [&](const SQLite::Statement& row) {
      if (auto record = record_in(row)) streams.push_back({.record = std::move(*record)});
    });
    for (Salvaged& stream : streams) {
      (void)from.rows(select_owner(stream.record.id),
                      [&](const SQLite::Statement& row) { stream.record.owner = row.getColumn(0).getString(); });
      auto& count = expected.emplace_back();
      (void)from.rows(fmt::format("SELECT results FROM backlog WHERE place = {}", stream.record.place),
                      [&](const SQLite::Statement& row) { count = count_in(row.getColumn(0)); });
    }
  }
  const std::vector<Salvaged> before = streams;
  const auto copy = [&]() -> Result<std::unique_ptr<StreamFile>> {
    TIDELINE_TRY(auto file, open(path));
    TIDELINE_CHECK_OK(file->database_->transaction([&](SQLite::Database& db) {
      db.exec(kBacklogTable);
      for (std::size_t i = 0; i < streams.size(); ++i) {
        salvage_results(from, db, streams[i], expected[i]);
        streams[i].record.lost += streams[i].missing;
        write_record(db, streams[i].record, true, streams[i].record.stored.count);
      }
    }));
    TIDELINE_TRY(std::vector<StreamRecord> loaded, file->load());
    for (Salvaged& stream : streams)
      for (StreamRecord& record : loaded)
        if (record.place == stream.record.place) stream.record = record;
    return file;
  };
  auto file = copy();
  if (file) return file;
  streams = before;
  for (std::size_t i = 0; i < streams.size(); ++i) {
    streams[i].missing = expected[i].value_or(0);
    streams[i].record.lost += streams[i].missing;
    streams[i].record.stored = {};
    streams[i].record.runs.clear();
  }
  return file;
}

}  // namespace tideline::streams
