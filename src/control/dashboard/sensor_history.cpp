#include "control/dashboard/sensor_history.h"

#include <filesystem>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "control/dashboard/limits.h"
#include "core/base/guard.h"
#include "core/platform/wall_time.h"
#include "core/sqlite/database.h"

namespace tideline::page {
namespace {

constexpr sqlite::Format kSensorFormat{.name = "sensor history",
                                       .application_id = 0x54646c42,  // "TdlB"
                                       .version = 1,
                                       .schema =
                                           "CREATE TABLE IF NOT EXISTS sensors (task TEXT, source TEXT, sensor TEXT, record TEXT,"
                                           " PRIMARY KEY (task, source, sensor))"};

bool needs_saving(const SensorBoard::Revision& saved, const SensorBoard::Revision& present, SteadyTime oldest) {
  // A new sensor has a timeout of hours, until its interval is known.
  return saved.alert_changes != present.alert_changes || saved.timeout > 2 * present.timeout ||
         (saved.last_arrival != present.last_arrival && saved.last_arrival <= oldest);
}

}  // namespace

SensorHistory::SensorHistory(std::string file, SensorBoard& board) : file_(std::move(file)), board_(board) { save_regularly(); }

SensorHistory::~SensorHistory() {
  pool_.finish();
  guarded("saving the sensor history", [this] { save(std::chrono::seconds(0)); });
}

void SensorHistory::save_regularly() {
  (void)pool_.post([this] { save_regularly(); }, std::chrono::steady_clock::now() + kBetweenSensorSaves);
  save(kStoredCurveAgeMax);
}

void SensorHistory::save(std::chrono::seconds age) {
  const std::lock_guard lock(mutex_);
  Status written = write(age);
  if (!written && written.error().code == ErrorCode::kCorrupt) {
    database_.reset();
    if (const auto moved = sqlite::set_aside(file_)) {
      log(LogLevel::kWarning, fmt::format("the sensor history is damaged; it is now '{}', and a new one is started", *moved));
      written = write(age);
    }
  }
  if (!written) log_limit_.log(LogLevel::kWarning, "cannot update the sensor history: " + written.error().message);
}

Status SensorHistory::connect() {
  if (database_ && database_->is_in_place()) return {};
  database_.reset();
  saved_.clear();
  TIDELINE_TRY(sqlite::Database database, sqlite::Database::open(file_, kSensorFormat));
  const auto live = board_.revisions();
  TIDELINE_CHECK_OK(database.run([&](SQLite::Database& db) {
    SQLite::Statement select(db, "SELECT task, source, sensor, record FROM sensors");
    const auto text = [&](int column) { return select.getColumn(column).getString(); };
    while (select.executeStep()) {
      const SensorBoard::Key key{text(0), text(1), text(2)};
      if (live.contains(key)) continue;
      saved_[key] = {};
      if (const Status restored = board_.restore(key, text(3), std::chrono::steady_clock::now(), wall_ms()); !restored)
        log_limit_.log(LogLevel::kWarning, "dropped a row of the sensor history: " + restored.error().message);
    }
  }));
  for (const auto& [key, revision] : board_.revisions())
    if (saved_.contains(key)) saved_[key] = revision;
  database_ = std::make_unique<sqlite::Database>(std::move(database));
  return {};
}

Status SensorHistory::write(std::chrono::seconds age) {
  if (std::error_code ignored; !database_ && !std::filesystem::exists(file_, ignored) && board_.revisions().empty()) return {};
  TIDELINE_CHECK_OK(connect());
  auto next = board_.revisions();
  const SteadyTime now = std::chrono::steady_clock::now();
  const std::int64_t now_ms = wall_ms();
  std::vector<const SensorBoard::Key*> changed;
  for (const auto& [key, revision] : saved_)
    if (!next.contains(key)) changed.push_back(&key);
  for (auto& [key, revision] : next) {
    if (const auto saved = saved_.find(key); saved == saved_.end() || needs_saving(saved->second, revision, now - age))
      changed.push_back(&key);
    else
      revision = saved->second;
  }
  if (changed.empty()) return {};
  TIDELINE_CHECK_OK(database_->transaction([&](SQLite::Database& db) {
    SQLite::Statement replace(db, "REPLACE INTO sensors VALUES (?, ?, ?, ?)");
    SQLite::Statement remove(db, "DELETE FROM sensors WHERE task = ? AND source = ? AND sensor = ?");
    for (const SensorBoard::Key* key : changed) {
      const std::string record = board_.record(*key, now, now_ms);
      SQLite::Statement& statement = record.empty() ? remove : replace;
      const auto& [task, source, sensor] = *key;
      statement.bind(1, task);
      statement.bind(2, source);
      statement.bind(3, sensor);
      if (!record.empty()) statement.bind(4, record);
      statement.exec();
      statement.reset();
    }
  }));
  saved_ = std::move(next);
  return {};
}

}  // namespace tideline::page
