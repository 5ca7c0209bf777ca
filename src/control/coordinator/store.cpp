#include "control/coordinator/store.h"

#include <algorithm>
#include <filesystem>
#include <fstream>

#include <SQLiteCpp/Transaction.h>
#include <SQLiteCpp/VariadicBind.h>
#include <fmt/format.h>
#include <sys/statvfs.h>

#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/temp_folder.h"
#include "core/sqlite/database.h"

namespace tideline::fleet {
namespace {

constexpr sqlite::Format kStateFormat{
    .name = "state file",
    .application_id = 0x54646c46,  // "TdlF"
    .schema =
        "CREATE TABLE IF NOT EXISTS fleet (id INTEGER PRIMARY KEY CHECK (id = 1), file_sha256 TEXT NOT NULL,"
        " seconds REAL NOT NULL);"
        "CREATE TABLE IF NOT EXISTS used (name TEXT PRIMARY KEY, amount REAL NOT NULL);"
        "CREATE TABLE IF NOT EXISTS tasks (name TEXT PRIMARY KEY, place INTEGER NOT NULL, spec TEXT NOT NULL, blocks INTEGER,"
        " removed INTEGER NOT NULL, requests INTEGER NOT NULL, late INTEGER NOT NULL, dropped INTEGER NOT NULL,"
        " failed INTEGER NOT NULL, latencies TEXT NOT NULL);",
    .sync_commits = true};

// A file of version 1 may lack these. They are created by the first save and not by open(), so that an
// older file opens on a full disk.
constexpr const char* kLaterTables =
    "CREATE TABLE IF NOT EXISTS owner (id INTEGER PRIMARY KEY CHECK (id = 1), name TEXT NOT NULL);"
    "CREATE TABLE IF NOT EXISTS streams (id TEXT PRIMARY KEY, node TEXT NOT NULL);"
    "CREATE TABLE IF NOT EXISTS stream_results (id TEXT PRIMARY KEY, task TEXT NOT NULL, format TEXT NOT NULL,"
    " place INTEGER NOT NULL, acknowledged_run INTEGER NOT NULL, acknowledged INTEGER NOT NULL, unread_run INTEGER NOT NULL,"
    " unread INTEGER NOT NULL, node_lost INTEGER NOT NULL) WITHOUT ROWID;"
    "CREATE TABLE IF NOT EXISTS result_formats (sha256 TEXT PRIMARY KEY, format TEXT NOT NULL);"
    "CREATE TABLE IF NOT EXISTS lost_results (task TEXT PRIMARY KEY, count INTEGER NOT NULL) WITHOUT ROWID;"
    "CREATE TABLE IF NOT EXISTS plan (id INTEGER PRIMARY KEY CHECK (id = 1), inputs_sha256 TEXT NOT NULL);"
    "CREATE TABLE IF NOT EXISTS task_models (name TEXT PRIMARY KEY, sha256 TEXT NOT NULL);"
    "CREATE TABLE IF NOT EXISTS tile_nodes (task TEXT, node TEXT, PRIMARY KEY (task, node)) WITHOUT ROWID;"
    "CREATE TABLE IF NOT EXISTS task_routes (task TEXT, place INTEGER, source INTEGER NOT NULL, gateway TEXT NOT NULL,"
    " server TEXT NOT NULL, blocks INTEGER NOT NULL, PRIMARY KEY (task, place)) WITHOUT ROWID;"
    "CREATE TABLE IF NOT EXISTS verdicts (task TEXT PRIMARY KEY, arrival INTEGER NOT NULL, refusal TEXT NOT NULL) WITHOUT ROWID;"
    "CREATE TABLE IF NOT EXISTS arrivals (id INTEGER PRIMARY KEY CHECK (id = 1), instance TEXT NOT NULL);"
    "CREATE TABLE IF NOT EXISTS sinks (name TEXT PRIMARY KEY, delivered INTEGER NOT NULL, lost INTEGER NOT NULL,"
    " last_error TEXT NOT NULL) WITHOUT ROWID;";

// With less free space, a failure to create the file is put down to a full disk.
constexpr std::uintmax_t kFullDiskBytes = std::uintmax_t{256} * 1024;

Error state_error(const std::string& path, const Error& error) {
  switch (error.code) {
    case ErrorCode::kOverloaded:
      return {error.code,
              fmt::format("another coordinator is using the state file {}: stop it with `tideline fleet down`", path)};
    case ErrorCode::kNotFound: return error;
    default:
      return with_fix({ErrorCode::kInvalidArgument, error.message},
                      "it is not a fleet state file: choose another file with --state");
  }
}

// An SQLite file that was cut short or whose first page was zeroed, as opposed to a file of another kind.
bool is_damaged_state(const std::string& path) {
  std::string header(16, '\0');
  std::ifstream file(path, std::ios::binary);
  file.read(header.data(), static_cast<std::streamsize>(header.size()));
  header.resize(static_cast<std::size_t>(file.gcount()));
  return std::string_view("SQLite format 3\0", 16).starts_with(header) || header == std::string(16, '\0');
}

bool is_disk_full_or_read_only(const std::string& path) {
  struct statvfs disk {};
  return ::statvfs(std::filesystem::absolute(path).parent_path().c_str(), &disk) == 0 &&
         ((disk.f_flag & ST_RDONLY) != 0 || std::uintmax_t{disk.f_bavail} * disk.f_frsize < kFullDiskBytes);
}

std::string backup_path(const std::string& path) { return path + ".backup"; }

template <typename OnRow>
void for_rows(SQLite::Database& db, const char* table, const char* sql, OnRow on_row) {
  if (!db.tableExists(table)) return;
  for (SQLite::Statement rows(db, sql); rows.executeStep();) on_row(rows);
}

template <typename... Values>
void execute(SQLite::Database& db, const char* sql, const Values&... values) {
  SQLite::Statement statement(db, sql);
  SQLite::bind(statement, values...);
  statement.exec();
}

std::uint64_t count_in(const SQLite::Column& column) { return static_cast<std::uint64_t>(column.getInt64()); }
std::int64_t as_column(std::uint64_t count) { return static_cast<std::int64_t>(count); }

// Each table by itself, so that a damaged one costs no other. Returns the first error.
Status read_state(sqlite::Database& database, StoredFleet& fleet) {
  Status first;
  const auto read = [&](const char* table, const char* sql, const std::function<void(SQLite::Statement&)>& on_row) {
    const Status done = database.run([&](SQLite::Database& db) { for_rows(db, table, sql, on_row); });
    if (first && !done) first = done;
  };
  read("fleet", "SELECT file_sha256, seconds FROM fleet", [&](SQLite::Statement& row) {
    fleet.file_sha256 = row.getColumn(0).getString();
    fleet.seconds = row.getColumn(1).getDouble();
  });
  read("owner", "SELECT name FROM owner", [&](SQLite::Statement& row) { fleet.owner = row.getColumn(0).getString(); });
  read("plan", "SELECT inputs_sha256 FROM plan",
       [&](SQLite::Statement& row) { fleet.plan_inputs_sha256 = row.getColumn(0).getString(); });
  read("streams", "SELECT id, node FROM streams",
       [&](SQLite::Statement& row) { fleet.streams[row.getColumn(0).getString()].node = row.getColumn(1).getString(); });
  read("stream_results", "SELECT * FROM stream_results", [&](SQLite::Statement& row) {
    const auto stream = fleet.streams.find(row.getColumn(0).getString());
    // The file may still have this row for a stream that has ended.
    if (stream == fleet.streams.end()) return;
    stream->second = {.node = stream->second.node,
                      .task = row.getColumn(1).getString(),
                      .format = row.getColumn(2).getString(),
                      .order = count_in(row.getColumn(3)),
                      .acknowledged = {count_in(row.getColumn(4)), count_in(row.getColumn(5))},
                      .last_unread = {count_in(row.getColumn(6)), count_in(row.getColumn(7))},
                      .node_lost = count_in(row.getColumn(8))};
  });
  read("result_formats", "SELECT sha256, format FROM result_formats",
       [&](SQLite::Statement& row) { fleet.result_formats[row.getColumn(0).getString()] = row.getColumn(1).getString(); });
  read("lost_results", "SELECT task, count FROM lost_results",
       [&](SQLite::Statement& row) { fleet.lost[row.getColumn(0).getString()] = count_in(row.getColumn(1)); });
  read("used", "SELECT name, amount FROM used",
       [&](SQLite::Statement& row) { fleet.used[row.getColumn(0).getString()] = row.getColumn(1).getDouble(); });
  read("sinks", "SELECT name, delivered, lost, last_error FROM sinks", [&](SQLite::Statement& row) {
    fleet.sinks[row.getColumn(0).getString()] = {
        .delivered = count_in(row.getColumn(1)), .lost = count_in(row.getColumn(2)), .last_error = row.getColumn(3).getString()};
  });
  read("arrivals", "SELECT instance FROM arrivals",
       [&](SQLite::Statement& row) { fleet.arrivals = row.getColumn(0).getString(); });
  std::map<std::string, PolicyVerdict> verdicts;
  read("verdicts", "SELECT task, arrival, refusal FROM verdicts", [&](SQLite::Statement& row) {
    verdicts[row.getColumn(0).getString()] = {.arrival = count_in(row.getColumn(1)), .refusal = row.getColumn(2).getString()};
  });
  std::map<std::string, std::string> models;
  read("task_models", "SELECT name, sha256 FROM task_models",
       [&](SQLite::Statement& row) { models[row.getColumn(0).getString()] = row.getColumn(1).getString(); });
  std::map<std::string, std::vector<std::string>> tile_nodes;
  read("tile_nodes", "SELECT task, node FROM tile_nodes ORDER BY task, node",
       [&](SQLite::Statement& row) { tile_nodes[row.getColumn(0).getString()].push_back(row.getColumn(1).getString()); });
  std::map<std::string, std::vector<StoredRoute>> routes;
  read("task_routes", "SELECT task, source, gateway, server, blocks FROM task_routes ORDER BY task, place",
       [&](SQLite::Statement& row) {
         routes[row.getColumn(0).getString()].push_back({.source = row.getColumn(1).getUInt(),
                                                         .gateway = row.getColumn(2).getString(),
                                                         .server = row.getColumn(3).getString(),
                                                         .blocks = row.getColumn(4).getUInt()});
       });
  read("tasks", "SELECT name, spec, blocks, removed, requests, late, dropped, failed, latencies FROM tasks ORDER BY place",
       [&](SQLite::Statement& row) {
         if (fleet.tasks.size() >= limits::kFleetTasksMax) throw SQLite::Exception("more tasks than a fleet may have");
         StoredTask task{.name = row.getColumn(0).getString(),
                         .spec = row.getColumn(1).getString(),
                         .removed = row.getColumn(3).getInt64() != 0};
         if (!row.isColumnNull(2))
           task.blocks =
               static_cast<std::uint32_t>(std::clamp<std::int64_t>(row.getColumn(2).getInt64(), 0, limits::kInstanceLayersMax));
         task.counters.requests = count_in(row.getColumn(4));
         task.counters.late = count_in(row.getColumn(5));
         task.counters.dropped = count_in(row.getColumn(6));
         task.counters.failed = count_in(row.getColumn(7));
         if (auto latencies = Latencies::parse(row.getColumn(8).getString()))
           task.counters.latencies = std::move(*latencies);
         else if (first)
           first = latencies.error();
         task.model_sha256 = models[task.name];
         task.tile_nodes = tile_nodes[task.name];
         task.routes = routes[task.name];
         task.verdict = verdicts[task.name];
         fleet.tasks.push_back(std::move(task));
       });
  return first;
}

// SQLite cannot lock a file on a read-only disk, or recover its log there.
StoredFleet read_copy(const std::string& path) {
  StoredFleet fleet;
  std::error_code failure, no_log;
  if (!std::filesystem::exists(path, failure)) return fleet;
  auto folder = TempFolder::make("tideline-state");
  if (!folder) folder = TempFolder::make("tideline-state", "/dev/shm");
  const Status read = [&]() -> Status {
    if (!folder) return folder.error();
    const std::string copy = folder->path() + "/state";
    if (!std::filesystem::copy_file(path, copy, failure)) return Error{ErrorCode::kNotFound, failure.message()};
    std::filesystem::copy_file(path + "-wal", copy + "-wal", no_log);
    TIDELINE_TRY(sqlite::Database database, sqlite::Database::open(copy, kStateFormat));
    return read_state(database, fleet);
  }();
  if (!read) log(LogLevel::kWarning, fmt::format("starting without all of {}: {}", printable(path, 400), read.error().message));
  return fleet;
}

void write_routes(SQLite::Database& db, const std::string& task, const std::vector<StoredRoute>& routes) {
  execute(db, "DELETE FROM task_routes WHERE task = ?", task);
  for (std::size_t n = 0; n < routes.size(); ++n)
    execute(db, "INSERT INTO task_routes VALUES (?, ?, ?, ?, ?, ?)", task, as_column(n), as_column(routes[n].source),
            routes[n].gateway, routes[n].server, as_column(routes[n].blocks));
}

void write_verdict(SQLite::Database& db, const std::string& task, const PolicyVerdict& verdict) {
  if (verdict.arrival == 0)
    execute(db, "DELETE FROM verdicts WHERE task = ?", task);
  else
    execute(db, "INSERT OR REPLACE INTO verdicts VALUES (?, ?, ?)", task, as_column(verdict.arrival), verdict.refusal);
}

// Rows are updated in place: replacing them would write their index pages too.
void write_tasks(SQLite::Database& db, const std::vector<StoredTask>& tasks, const std::vector<StoredTask>& written) {
  std::map<std::string_view, std::size_t> before;
  for (std::size_t n = 0; n < written.size(); ++n) before[written[n].name] = n;
  SQLite::Statement upsert(db,
                           "INSERT INTO tasks VALUES (?1, ?2, ?3, ?10, ?4, ?5, ?6, ?7, ?8, ?9) ON CONFLICT (name) DO UPDATE SET"
                           " place = ?2, spec = ?3, removed = ?4, requests = ?5, late = ?6, dropped = ?7, failed = ?8,"
                           " latencies = ?9, blocks = ?10");
  for (std::size_t n = 0; n < tasks.size(); ++n) {
    const StoredTask& task = tasks[n];
    const auto known = before.extract(task.name);
    const StoredTask* old = known ? &written[known.mapped()] : nullptr;
    if (old != nullptr && known.mapped() == n && *old == task) continue;
    const TaskCounters& counters = task.counters;
    upsert.reset();
    upsert.clearBindings();
    SQLite::bind(upsert, task.name, as_column(n), task.spec, std::int64_t{task.removed}, as_column(counters.requests),
                 as_column(counters.late), as_column(counters.dropped), as_column(counters.failed), counters.latencies.text());
    if (task.blocks) upsert.bind(10, std::int64_t{*task.blocks});
    upsert.exec();
    if (old == nullptr || old->model_sha256 != task.model_sha256)
      execute(db, "INSERT OR REPLACE INTO task_models VALUES (?, ?)", task.name, task.model_sha256);
    if (old == nullptr || old->routes != task.routes) write_routes(db, task.name, task.routes);
    if (old == nullptr || old->verdict != task.verdict) write_verdict(db, task.name, task.verdict);
    if (old != nullptr && old->tile_nodes == task.tile_nodes) continue;
    execute(db, "DELETE FROM tile_nodes WHERE task = ?", task.name);
    for (const std::string& node : task.tile_nodes)
      execute(db, "INSERT OR REPLACE INTO tile_nodes VALUES (?, ?)", task.name, node);
  }
  for (const auto& [name, n] : before) {
    execute(db, "DELETE FROM tasks WHERE name = ?", written[n].name);
    execute(db, "DELETE FROM task_models WHERE name = ?", written[n].name);
    execute(db, "DELETE FROM tile_nodes WHERE task = ?", written[n].name);
    write_routes(db, written[n].name, {});
    write_verdict(db, written[n].name, {});
  }
}

void write_streams(SQLite::Database& db, const StoredFleet& fleet, const StoredFleet& written) {
  if (fleet.streams != written.streams) {
    db.exec("DELETE FROM streams; DELETE FROM stream_results");
    for (const auto& [id, stream] : fleet.streams) {
      execute(db, "INSERT INTO streams VALUES (?, ?)", id, stream.node);
      execute(db, "INSERT INTO stream_results VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)", id, stream.task, stream.format,
              as_column(stream.order), as_column(stream.acknowledged.run), as_column(stream.acknowledged.number),
              as_column(stream.last_unread.run), as_column(stream.last_unread.number), as_column(stream.node_lost));
    }
  }
  if (fleet.result_formats != written.result_formats) {
    db.exec("DELETE FROM result_formats");
    for (const auto& [key, format] : fleet.result_formats) execute(db, "INSERT INTO result_formats VALUES (?, ?)", key, format);
  }
  if (fleet.lost != written.lost) {
    db.exec("DELETE FROM lost_results");
    for (const auto& [task, count] : fleet.lost) execute(db, "INSERT INTO lost_results VALUES (?, ?)", task, as_column(count));
  }
}

void write_state(SQLite::Database& db, const StoredFleet& fleet, const StoredFleet& written) {
  db.exec(kLaterTables);
  execute(db, "INSERT OR REPLACE INTO fleet VALUES (1, ?, ?)", fleet.file_sha256, fleet.seconds);
  if (fleet.owner != written.owner) execute(db, "INSERT OR REPLACE INTO owner VALUES (1, ?)", fleet.owner);
  if (fleet.plan_inputs_sha256 != written.plan_inputs_sha256)
    execute(db, "INSERT OR REPLACE INTO plan VALUES (1, ?)", fleet.plan_inputs_sha256);
  if (fleet.arrivals != written.arrivals) execute(db, "INSERT OR REPLACE INTO arrivals VALUES (1, ?)", fleet.arrivals);
  write_streams(db, fleet, written);
  for (const auto& [name, amount] : fleet.used)
    execute(db, "INSERT INTO used VALUES (?1, ?2) ON CONFLICT (name) DO UPDATE SET amount = ?2", name, amount);
  if (fleet.sinks != written.sinks) {
    db.exec("DELETE FROM sinks");
    for (const auto& [name, sink] : fleet.sinks)
      execute(db, "INSERT INTO sinks VALUES (?, ?, ?, ?)", name, as_column(sink.delivered), as_column(sink.lost),
              sink.last_error);
  }
  write_tasks(db, fleet.tasks, written.tasks);
}

StoredFleet without_statistics(StoredFleet fleet) {
  fleet.seconds = 0;
  fleet.used.clear();
  for (auto& [name, sink] : fleet.sinks) sink = {.lost = sink.lost};
  for (StoredTask& task : fleet.tasks) {
    TaskCounters& counters = task.counters;
    counters.requests = counters.late = counters.dropped = counters.failed = 0;
    counters.latencies = {};
  }
  return fleet;
}

}  // namespace

FleetStore::FleetStore(std::string path) : path_(std::move(path)) {}
FleetStore::~FleetStore() = default;

Result<std::unique_ptr<FleetStore>> FleetStore::open(const std::string& path) {
  std::unique_ptr<FleetStore> store(new FleetStore(path));
  Status opened = store->connect();
  if (!opened && opened.error().code == ErrorCode::kCorrupt && is_damaged_state(path)) {
    TIDELINE_CHECK_OK(store->set_aside(opened.error()));
    opened = store->connect();
  }
  if (!opened && !(opened.error().code == ErrorCode::kNotFound && is_disk_full_or_read_only(path)))
    return state_error(path, opened.error());
  return store;
}

Status FleetStore::connect() {
  // First, so that it finds its own log and not the next file's.
  database_.reset();
  written_ = {};
  TIDELINE_TRY(sqlite::Database database, sqlite::Database::open(path_, kStateFormat));
  database_ = std::make_unique<sqlite::Database>(std::move(database));
  return {};
}

Status FleetStore::set_aside(const Error& damage) {
  database_.reset();
  written_ = {};
  TIDELINE_TRY(const std::string aside, sqlite::set_aside(path_));
  log(LogLevel::kWarning, fmt::format("{}; it is kept as {}, and a new one is written. Check for missing submitted tasks",
                                      damage.message, printable(aside, 400)));
  return {};
}

Result<StoredFleet> FleetStore::load() {
  StoredFleet fleet = database_ ? StoredFleet() : read_copy(path_);
  const Status read = database_ ? read_state(*database_, fleet) : Status();
  if (!read && read.error().code != ErrorCode::kCorrupt) return state_error(path_, read.error());
  if (database_) written_ = fleet;
  if (!read || fleet.owner.empty()) {
    if (StoredFleet backup = read_copy(backup_path(path_)); !backup.owner.empty()) {
      fleet.owner = std::move(backup.owner);
      fleet.streams = std::move(backup.streams);
      fleet.result_formats = std::move(backup.result_formats);
    }
  }
  if (read) return fleet;
  TIDELINE_CHECK_OK(set_aside(read.error()));
  // Takes the lock again. If it fails, so does the next save, which reports it.
  (void)save(fleet);
  return fleet;
}

void FleetStore::back_up_streams(const StoredFleet& fleet) {
  StoredFleet backup{.owner = fleet.owner, .streams = fleet.streams, .result_formats = fleet.result_formats};
  if (backup == backed_up_) return;
  const std::string path = backup_path(path_), fresh = path + ".new";
  std::error_code failure;
  for (const char* suffix : {"", "-wal"}) std::filesystem::remove(fresh + suffix, failure);
  if (backup.streams.empty()) {
    std::filesystem::remove(path, failure);
  } else {
    // After a failure the next save tries again.
    const auto write = [&]() -> Status {
      TIDELINE_TRY(auto database, sqlite::Database::open(fresh, kStateFormat));
      TIDELINE_CHECK_OK(database.transaction([&](SQLite::Database& db) { write_state(db, backup, {}); }));
      // Moves the log into the file.
      return database.run([](SQLite::Database& db) { db.exec("PRAGMA journal_mode=DELETE"); });
    };
    if (!write()) return;
    std::filesystem::rename(fresh, path, failure);
  }
  if (!failure) backed_up_ = std::move(backup);
}

bool FleetStore::differs_beyond_statistics(const StoredFleet& fleet) const {
  return !database_ || !database_->is_in_place() || without_statistics(fleet) != without_statistics(written_);
}

Status FleetStore::save(const StoredFleet& fleet) {
  if (!database_ || !database_->is_in_place()) {
    std::error_code unknown;
    if (database_ && std::filesystem::exists(std::filesystem::symlink_status(path_, unknown)))
      return Error{ErrorCode::kInvalidArgument, fmt::format("the state file {} was replaced while the coordinator was "
                                                            "running: restore the original, or delete the new file",
                                                            path_)};
    if (const Status connected = connect(); !connected) return state_error(path_, connected.error());
    // The file may be an old one on a disk that is writable again. Damage shows below.
    (void)read_state(*database_, written_);
  }
  if (fleet == written_) return {};
  const Status saved = database_->transaction([&](SQLite::Database& db) { write_state(db, fleet, written_); });
  if (saved) {
    written_ = fleet;
    back_up_streams(fleet);
    return {};
  }
  if (saved.error().code != ErrorCode::kCorrupt) return state_error(path_, saved.error());
  // The next save writes everything to a new file.
  TIDELINE_CHECK_OK(set_aside(saved.error()));
  return Error{ErrorCode::kNotFound, saved.error().message};
}

}  // namespace tideline::fleet
