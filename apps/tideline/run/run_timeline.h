// A run over time, beside the same run with fixed plans: as JSON, as a table, and as the opening section of the report.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "control/api/run.h"
#include "control/local/trace.h"
#include "core/report/page.h"

namespace tideline::app {

struct Timeline {
  struct Entry {
    Millis at{0};  // when the result arrived, since the first measured request
    Millis latency{0};
  };
  std::string name;
  std::vector<Entry> entries = {};  // by rising time
  std::uint64_t results = 0;        // `entries` are a sample of a long run

  // Adds a run that began at `start`, after those added before.
  void append(const RunReport& report, Millis start);
};

// What `local run` adds to a run.
struct Replay {
  std::vector<TraceEvent> trace = {};
  std::vector<Timeline> compared = {};
  std::optional<double> deadline_ms = {};  // of --limit latency

  bool empty() const { return trace.empty() && compared.empty(); }
};

// The keys `timeline` and `compared`.
nlohmann::json timeline_json(const RunReport& report, const Replay& replay);
// A row for the run and for each compared plan.
report::Table comparison_table(const RunReport& report, const Replay& replay);
void add_timeline(const RunReport& report, const Replay& replay, const Cluster& cluster, report::Page& page);

}  // namespace tideline::app
