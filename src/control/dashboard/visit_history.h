// VisitHistory: records visits for the dashboard, whether or not a page is open. Snapshots are drawn and stored on its own
// thread, so a slow disk delays no result. The file is created with the first visit. Thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "control/dashboard/visit_store.h"
#include "core/base/log.h"
#include "core/platform/thread_pool.h"
#include "runtime/sinks/event.h"

namespace tideline::page {

struct HistorySettings {
  std::string file = {};  // empty: in memory
  GivenRetention retention = {};
  bool records_all = false;  // also of cameras without a zone or a sink that wants visits
};

class VisitHistory {
 public:
  explicit VisitHistory(HistorySettings settings);
  // Stores the visits that are waiting.
  ~VisitHistory() { pool_.finish(); }
  VisitHistory(const VisitHistory&) = delete;
  VisitHistory& operator=(const VisitHistory&) = delete;

  bool records_all() const { return settings_.records_all; }
  // Does not block. REQUIRES: event.visit.
  void record(answers::Event event);

  // As in VisitStore.
  Result<std::vector<VisitRecord>> list(const VisitQuery& query);
  Result<std::string> snapshot(std::int64_t number);

  struct Summary {
    std::uint64_t revision = 0;  // changes with the stored visits; 0: there is no store yet
    std::uint64_t lost = 0;      // enters and leaves that could not be stored
    std::string error = {};      // of the last write; empty: it succeeded
  };
  // Does not wait for the disk.
  Summary summary() const;

 private:
  void store(const answers::Event& event);
  void expire();
  // These require store_mutex_.
  Result<std::int64_t> connect();  // returns the time to give to the store
  Status write(const VisitRecord& visit, const std::string& jpeg);
  void report(const Status& status, bool has_changed);

  const HistorySettings settings_;
  std::atomic<std::size_t> waiting_ = 0;
  std::atomic<std::size_t> waiting_bytes_ = 0;
  std::atomic<std::uint64_t> lost_ = 0;
  LogLimit log_limit_;
  std::mutex store_mutex_;
  std::optional<VisitStore> store_;  // guarded by store_mutex_
  VisitRetention retention_;         // the same
  bool has_retention_ = false;       // the same. A store on a full disk can still be read.
  mutable std::mutex summary_mutex_;
  Summary summary_;  // guarded by summary_mutex_
  ThreadPool pool_{1};
};

}  // namespace tideline::page
