// ReadingArchive: keeps the recent readings of a site's anomaly models, marked with their alarms, so that the owner can accept a
// period as normal. It appends every few seconds, without a sync, and deletes the oldest files beyond the quota. Thread-safe.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <span>
#include <string>
#include <vector>

#include "core/base/log.h"
#include "core/platform/thread_pool.h"
#include "core/series/kept_readings.h"
#include "runtime/sinks/event.h"

namespace tideline::alarms {

class ReadingArchive {
 public:
  explicit ReadingArchive(std::string site, std::chrono::seconds flush_period = std::chrono::seconds(5))
      : site_(std::move(site)), flush_period_(flush_period) {}
  ~ReadingArchive();
  ReadingArchive(const ReadingArchive&) = delete;
  ReadingArchive& operator=(const ReadingArchive&) = delete;

  // `rows`: the readings that are new in the event's window. Does not wait for the disk.
  void add(const answers::Event& event, const std::vector<std::string>& fields, std::span<const float> rows,
           bool follows_gap = false);
  void flush();

 private:
  using Series = std::pair<std::string, std::vector<std::string>>;  // task and fields
  using BatchesBySensor = std::map<std::string, std::vector<series::KeptBatch>>;
  Status append(const Series& series, const BatchesBySensor& sensors, Bytes quota);

  const std::string site_;
  const std::chrono::seconds flush_period_;
  std::mutex mutex_;
  std::map<Series, BatchesBySensor> waiting_;  // guarded by mutex_
  Bytes waiting_bytes_ = 0;                    // the same
  std::mutex disk_mutex_;
  std::map<Series, std::string> open_files_;  // guarded by disk_mutex_
  LogLimit log_limit_;                        // the same
  ThreadPool pool_{1};
};

// The paths of a site's kept readings, the oldest first. `task`: empty for all.
std::vector<std::string> kept_files(const std::string& site, const std::string& task = {});

}  // namespace tideline::alarms
