// Past: the last minutes of a fleet in steps of ten seconds, made of the counters that a FleetView has. Costs some kilobytes
// for each task. Not thread-safe.
//
//   past.look(*coordinator->view(), now);
//   for (const auto& [part, figures] : past.of("door")) draw(figures.median_ms);
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "control/coordinator/fleet_view.h"
#include "core/base/units.h"

namespace tideline::page {

// Of the requests of one task that ended in one part.
struct PartFigures {
  std::uint64_t requests = 0;
  std::uint64_t missed = 0;  // late, dropped or failed
  double median_ms = 0;      // of those that were answered; 0: none was
  double p99_ms = 0;
  bool operator==(const PartFigures&) const = default;
};

// Of one task over the last four to five minutes.
struct RecentFigures {
  double median_ms = 0;  // 0: nothing was answered
  double p99_ms = 0;
  fleet::RunsByNode runs = {};
};

class Past {
 public:
  using Parts = std::map<std::int64_t, PartFigures>;  // by number, rising by one in each part

  // Whenever the view may have changed; a part ends when its time is over.
  void look(const fleet::FleetView& view, SteadyTime now);
  // Of a task that has just come: empty.
  const Parts& of(const std::string& task) const;
  RecentFigures recent(const std::string& task) const;
  // What is used of a link or a node now, over the last part or two: bytes or milliseconds per second.
  double use_of(const std::string& name) const;

 private:
  struct Moment {
    SteadyTime when{};
    std::shared_ptr<const fleet::StoredFleet> stored;  // null: nothing was known
  };
  struct Minute {
    fleet::Latencies latencies;
    fleet::RunsByNode runs;
  };
  struct TaskPast {
    Parts parts;
    std::map<std::int64_t, Minute> minutes;
    fleet::RunsByNode counted;  // the totals at the last part's end
    RecentFigures recent;
  };
  void add_to_minutes(TaskPast& task, const fleet::Latencies& latencies, const fleet::RunsByNode& totals) const;
  void end_part(const fleet::FleetView& view);

  std::int64_t number_ = 0;
  Moment newest_, begin_, before_;  // now, when this part began, and when the one before it did
  std::map<std::string, TaskPast> tasks_;
};

}  // namespace tideline::page
