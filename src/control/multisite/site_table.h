// SiteTable: what a server knows of its sites, and the decisions that follow: which site gets which version, and when to raise an
// alarm (docs/internals/sites.md). A pure state machine; not thread-safe.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "control/multisite/rollout.h"
#include "control/site/roster.h"

namespace tideline::multisite {

inline constexpr const char* kReportsFile = "sites/reports.json";

struct Moment {
  SteadyTime steady;
  std::int64_t wall_ms = 0;
};

struct SiteRecord {
  Report report = {};
  std::int64_t seen_ms = 0;
  std::int64_t down_ms = 0;  // when its alarm began; 0: it is up
};

struct SiteAlarm {
  std::string site = {};
  bool is_of_rollout = false;  // otherwise of silence
  bool is_end = false;
  std::int64_t start_ms = 0;
  std::int64_t time_ms = 0;
  std::string text = {};
};

// What outlasts a restart. It is a stored format.
struct Reports {
  std::map<std::string, SiteRecord> sites = {};  // that have reported
  Progress progress = {};
  std::vector<SiteAlarm> alarms = {};  // that the sinks have not taken yet
};
Result<Reports> read_reports(const std::string& folder);
std::string reports_text(const Reports& reports);

class SiteTable {
 public:
  // Silence counts from `now`.
  SiteTable(Reports stored, SteadyTime now) : reports_(std::move(stored)), started_(now) {}

  void set(site::Roster roster, Rollout rollout);
  // Nothing for a site that is not in the roster. Orders::uplink has no node, host and port.
  std::optional<Orders> see(const std::string& site, const Report& report, Moment now);
  // Finds silent sites.
  void tick(Moment now);
  // Whether the site may download this version.
  bool offers(const std::string& site, const std::string& id) const;
  // The oldest of Reports::alarms have been published.
  void drop_alarms(std::size_t count);

  const site::Roster& roster() const { return roster_; }
  const Rollout& rollout() const { return rollout_; }
  const Reports& reports() const { return reports_; }
  bool has_twin(const std::string& site) const { return contacts_.contains(site) && contacts_.at(site).twin_at; }
  // Grows with each change that must not be lost in a crash, unlike the counts of a report.
  std::uint64_t decisions() const { return decisions_; }

 private:
  struct Contact {
    SteadyTime at = {};
    std::string earlier_run = {};            // that the present one has displaced
    std::string twin_run = {};               // refused while the present one reports
    std::optional<SteadyTime> twin_at = {};  // its last attempt
  };
  Millis silence_limit(const std::string& site) const;
  bool is_twin(const std::string& site, const Report& report, SteadyTime now);
  void advance(const std::string& site, const Report& report, Moment now);
  void raise(SiteAlarm alarm);

  site::Roster roster_;
  Rollout rollout_;
  Reports reports_;
  std::map<std::string, Contact> contacts_;  // since the start
  SteadyTime started_;
  std::uint64_t decisions_ = 0;
};

}  // namespace tideline::multisite
