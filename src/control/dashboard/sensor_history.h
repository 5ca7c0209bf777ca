// SensorHistory: keeps a SensorBoard in an SQLite file, so that a sensor that has failed still has its row after a restart. It
// writes on its own thread, and creates the file with the first sensor. Failures are logged and retried. Thread-safe.
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "control/dashboard/sensor_board.h"
#include "core/base/log.h"
#include "core/platform/thread_pool.h"

namespace tideline::sqlite {
class Database;
}

namespace tideline::page {

class SensorHistory {
 public:
  // Restores the rows of `file` to `board`.
  SensorHistory(std::string file, SensorBoard& board);
  // Saves every change.
  ~SensorHistory();
  SensorHistory(const SensorHistory&) = delete;
  SensorHistory& operator=(const SensorHistory&) = delete;

  // Saves new and removed sensors, changes of alerts, and rows whose stored copy lacks results and is older than `age`.
  void save(std::chrono::seconds age);

 private:
  void save_regularly();
  // These require mutex_.
  Status connect();
  Status write(std::chrono::seconds age);

  const std::string file_;
  SensorBoard& board_;
  LogLimit log_limit_;
  std::mutex mutex_;
  // Guarded by mutex_:
  std::unique_ptr<sqlite::Database> database_;
  std::map<SensorBoard::Key, SensorBoard::Revision> saved_;
  ThreadPool pool_{1};
};

}  // namespace tideline::page
