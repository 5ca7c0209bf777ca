#include "control/multisite/site_table.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "control/multisite/messages_json.h"
#include "control/site/folder.h"

namespace tideline::multisite {

NLOHMANN_JSON_SERIALIZE_ENUM(Stage, {{Stage::kStopped, "stopped"}, {Stage::kFirst, "first"}, {Stage::kAll, "all"}})
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Progress, number, stage, first, why)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(SiteRecord, report, seen_ms, down_ms)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(SiteAlarm, site, is_of_rollout, is_end, start_ms, time_ms, text)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Reports, sites, progress, alarms)

namespace {

constexpr int kMissedReportsMax = 3;
// A site that restarts is not down.
constexpr Millis kSilenceMin{15'000};

}  // namespace

Result<Reports> read_reports(const std::string& folder) {
  return site::read_record<Reports>(site::path_in(folder, kReportsFile));
}

std::string reports_text(const Reports& reports) { return site::stored_record(reports); }

void SiteTable::set(site::Roster roster, Rollout rollout) {
  roster_ = std::move(roster);
  rollout_ = std::move(rollout);
  const auto is_removed = [&](const auto& entry) { return !roster_.sites.contains(entry.first); };
  std::erase_if(reports_.sites, is_removed);
  std::erase_if(contacts_, is_removed);
  Progress& progress = reports_.progress = progress_of(rollout_, reports_.progress);
  if (progress.stage == Stage::kFirst && !roster_.sites.contains(progress.first)) progress.first.clear();
  ++decisions_;
}

Millis SiteTable::silence_limit(const std::string& site) const {
  return std::max(kSilenceMin, Millis(kMissedReportsMax * roster_.sites.at(site).period_ms));
}

// A restart begins a new run, and its predecessor never returns. If that does, the later run is a copy.
bool SiteTable::is_twin(const std::string& site, const Report& report, SteadyTime now) {
  if (report.run.empty() || !contacts_.contains(site)) return false;
  Contact& contact = contacts_.at(site);
  const std::string& present = reports_.sites.at(site).report.run;
  if (report.run == present) return false;
  if (report.run == contact.twin_run && now - contact.at <= silence_limit(site)) {
    contact.twin_at = now;
    return true;
  }
  if (report.run == contact.earlier_run) {
    contact.twin_run = present;
    contact.twin_at = now;
    contact.earlier_run.clear();
  } else {
    contact.earlier_run = present;
  }
  return false;
}

std::optional<Orders> SiteTable::see(const std::string& site, const Report& report, Moment now) {
  if (!roster_.sites.contains(site)) return std::nullopt;
  if (is_twin(site, report, now.steady)) return Orders{.is_twin = true};
  // Its first silence must be an alarm, also across a restart.
  if (!reports_.sites.contains(site)) ++decisions_;
  SiteRecord& record = reports_.sites[site];
  if (const std::int64_t start_ms = std::exchange(record.down_ms, 0); start_ms > 0)
    raise({.site = site, .is_end = true, .start_ms = start_ms, .time_ms = now.wall_ms, .text = site + " reports again"});
  record.report = report;
  record.seen_ms = now.wall_ms;
  contacts_[site].at = now.steady;
  // A site that joins has nothing to compare a version with.
  const bool is_running = !report.run.empty();
  if (is_running) advance(site, report, now);
  const Progress& progress = reports_.progress;
  const bool is_reached =
      progress.stage == Stage::kAll || (progress.stage == Stage::kFirst && progress.first == site && is_running);
  const site::SiteTerms& terms = roster_.sites.at(site);
  return Orders{.order = is_reached ? rollout_.wanted : rollout_.settled,
                .uplink = {.monthly_bytes = terms.monthly_bytes},
                .period_ms = terms.period_ms};
}

void SiteTable::advance(const std::string& site, const Report& report, Moment now) {
  Progress& progress = reports_.progress;
  const Order& wanted = rollout_.wanted;
  const Progress before = progress;
  const std::optional<Phase> phase =
      wanted.number > 0 && report.order == wanted.number ? std::optional(report.phase) : std::nullopt;
  // Only a site that was sent the version can speak about it.
  if (progress.stage == Stage::kAll || (progress.stage == Stage::kFirst && progress.first == site)) {
    if (phase == Phase::kFailed && wanted.withdrawn.empty()) {
      progress.stage = Stage::kStopped;
      progress.why = fmt::format("{} has returned to its previous version: {}", site, report.note);
      raise({.site = site,
             .is_of_rollout = true,
             .start_ms = now.wall_ms,
             .time_ms = now.wall_ms,
             .text = fmt::format("the rollout of {} has stopped, because {}", wanted.name, progress.why)});
    } else if (progress.stage == Stage::kFirst && phase == Phase::kSkipped) {
      progress.first.clear();
    } else if (phase == Phase::kDone) {
      progress.stage = Stage::kAll;
    }
  } else if (progress.stage == Stage::kFirst && progress.first.empty() && report.cameras_up > 0 && phase != Phase::kSkipped) {
    progress.first = site;
  }
  if (progress != before) ++decisions_;
}

void SiteTable::tick(Moment now) {
  for (auto& [site, record] : reports_.sites) {
    const auto contact = contacts_.find(site);
    const Millis limit = silence_limit(site);
    if (contact != contacts_.end() && contact->second.twin_at && now.steady - *contact->second.twin_at > limit)
      contact->second.twin_at.reset();
    // One that has only joined may measure its model for minutes.
    if (record.down_ms > 0 || record.report.run.empty()) continue;
    if (now.steady <= (contact == contacts_.end() ? started_ + limit : contact->second.at + limit)) continue;
    record.down_ms = std::max<std::int64_t>(record.seen_ms, 1);
    raise({.site = site, .start_ms = record.down_ms, .time_ms = now.wall_ms, .text = site + " is silent"});
  }
}

bool SiteTable::offers(const std::string& site, const std::string& id) const {
  return roster_.sites.contains(site) && !id.empty() && (id == rollout_.wanted.id || id == rollout_.settled.id);
}

void SiteTable::raise(SiteAlarm alarm) {
  reports_.alarms.push_back(std::move(alarm));
  ++decisions_;
}

void SiteTable::drop_alarms(std::size_t count) {
  reports_.alarms.erase(reports_.alarms.begin(), reports_.alarms.begin() + static_cast<std::ptrdiff_t>(count));
  if (count > 0) ++decisions_;
}

}  // namespace tideline::multisite
