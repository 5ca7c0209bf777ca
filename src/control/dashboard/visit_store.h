// VisitStore: past visits and their snapshots in one SQLite file (docs/internals/formats/dashboard-state.md). Not thread-safe.
// Errors are those of sqlite::Database.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline::sqlite {
class Database;
}

namespace tideline::page {

struct VisitRetention {
  std::chrono::hours age = std::chrono::days(14);
  Bytes bytes = 200'000'000;
};

// The limits that the owner has given for this run.
struct GivenRetention {
  std::optional<std::chrono::hours> age = {};
  std::optional<Bytes> bytes = {};
};

struct VisitRecord {
  std::int64_t number = 0;  // in the order of arrival, and never used again; set by the store
  std::string id = {};
  std::string task = {}, source = {}, zone = {}, label = {};
  std::int64_t track = 0;
  std::int64_t start_ms = 0;
  std::int64_t end_ms = 0;       // 0: it goes on, or its end is not known
  std::string reason = {};       // of its end; empty: it goes on
  std::int64_t snapshot_ms = 0;  // 0: it has no snapshot
  // The object in the snapshot: x1, y1, x2, y2, from 0 to 1.
  std::optional<std::array<double, 4>> box = {};
};

struct VisitQuery {
  std::int64_t before = 0;    // only lower numbers; 0: any
  std::int64_t until_ms = 0;  // only visits that started by then; 0: any
  std::string text = {};      // each word is a part of task, zone or label, in any case of ASCII
  std::size_t count = 24;
};

class VisitStore {
 public:
  // An empty `path`: in memory. Visits that an earlier process left open end with the reason "crash".
  static Result<VisitStore> open(const std::string& path);
  VisitStore(VisitStore&&) noexcept;
  VisitStore& operator=(VisitStore&&) noexcept;
  ~VisitStore();

  // Stores the given limits. The others are those that were last given, or the defaults.
  Result<VisitRetention> update_retention(const GivenRetention& given);
  // Adds the visit, or updates the one with its id. An end stays, and so does a snapshot if `jpeg` is empty.
  Status put(const VisitRecord& visit, const std::string& jpeg, std::int64_t now_ms);
  // Keeps the ages of the stored visits free of steps of the wall clock. Call it before put() and prune(), with their `now_ms`.
  // The time for which the store was closed cannot be told from a step, so it counts for a tenth of `retention.age` at most.
  Status follow_clock(const VisitRetention& retention, std::int64_t now_ms, std::chrono::steady_clock::time_point now);
  // Deletes the oldest visits until the rest keep to the limits, and returns their number. Age counts from the first put(),
  // because a camera's clock may be wrong.
  Result<std::size_t> prune(const VisitRetention& retention, std::int64_t now_ms);

  // The newest first.
  Result<std::vector<VisitRecord>> list(const VisitQuery& query);
  // Empty: there is none.
  Result<std::string> snapshot(std::int64_t number);
  bool is_in_place() const;

 private:
  explicit VisitStore(std::unique_ptr<sqlite::Database> database);
  std::unique_ptr<sqlite::Database> database_;
  std::int64_t bytes_ = 0;  // the sum of the column
  // The wall clock minus the steady clock, as the stored times assume it.
  std::optional<std::int64_t> clock_offset_ms_;
};

}  // namespace tideline::page
