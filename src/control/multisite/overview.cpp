#include "control/multisite/overview.h"

#include <algorithm>
#include <tuple>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

namespace tideline::multisite {
namespace {

constexpr metrics::GaugeName kSiteUp{"tideline_site_up", "Whether the site reports to this server."};
constexpr metrics::GaugeName kSiteProblems{"tideline_site_problems", "Problems that the overview lists for the site."};
constexpr metrics::GaugeName kSiteContact{"tideline_site_last_contact_timestamp_seconds", "When the site last reported."};
constexpr metrics::GaugeName kSiteVersions{"tideline_site_version_info", "The program and the model version of the site."};
constexpr metrics::GaugeName kSiteCameras{"tideline_site_cameras", "Cameras and other sources of the site that are not paused."};
constexpr metrics::GaugeName kSiteCamerasUp{"tideline_site_cameras_up", "Those of them that run."};
constexpr metrics::GaugeName kSiteAlarms{"tideline_site_alarms", "Alarms that stand at the site."};
constexpr metrics::GaugeName kSiteMonth{"tideline_site_month_bytes", "Bytes on the site's uplink this month."};
constexpr metrics::GaugeName kSiteBudget{"tideline_site_month_budget_bytes", "The monthly budget of that link; 0: none."};
constexpr metrics::GaugeName kRolloutSites{"tideline_rollout_sites", "Sites that have accepted the wanted model version."};
constexpr metrics::GaugeName kRolloutStopped{"tideline_rollout_stopped", "Whether a site has refused that version."};

struct OverviewRow {
  std::string name;
  std::string_view state;
  const SiteRecord* record = nullptr;  // null: it has not joined
  std::vector<std::string> problems = {};
};

std::vector<std::string> problems_of(const SiteTable& table, const std::string& name, const SiteRecord& record) {
  const Report& report = record.report;
  std::vector<std::string> problems;
  if (record.down_ms > 0) problems.emplace_back("it is silent");
  if (table.has_twin(name))
    problems.emplace_back("a second machine uses its certificate: give the copy an invitation of its own");
  if (report.phase == Phase::kFailed) problems.push_back("it has refused a model version: " + report.note);
  if (report.cameras_up < report.cameras)
    problems.push_back(fmt::format("{} of {} cameras do not run", report.cameras - report.cameras_up, report.cameras));
  if (report.alarms > 0) problems.push_back(fmt::format("{} alarm{}", report.alarms, report.alarms == 1 ? "" : "s"));
  if (report.budget_bytes > 0 && report.month_bytes >= report.budget_bytes) problems.emplace_back("its monthly budget is spent");
  if (!report.problem.empty()) problems.push_back(report.problem);
  return problems;
}

std::vector<OverviewRow> overview_rows(const SiteTable& table) {
  std::vector<OverviewRow> rows;
  for (const auto& [name, terms] : table.roster().sites) {
    const auto known = table.reports().sites.find(name);
    if (known == table.reports().sites.end()) {
      rows.push_back({name, "invited"});
      continue;
    }
    const SiteRecord& record = known->second;
    const char* const state = record.down_ms > 0 ? "down" : record.report.run.empty() ? "joining" : "up";
    rows.push_back({name, state, &record, problems_of(table, name, record)});
  }
  std::ranges::stable_sort(
      rows, {}, [](const OverviewRow& row) { return std::tuple(row.state != "down", row.problems.empty(), row.state == "up"); });
  return rows;
}

std::size_t count_in_phase(const SiteTable& table, Phase phase) {
  return static_cast<std::size_t>(std::ranges::count_if(table.reports().sites, [&](const auto& site) {
    return site.second.report.order == table.rollout().wanted.number && site.second.report.phase == phase;
  }));
}

std::string first_site_words(const SiteTable& table) {
  const std::string& first = table.reports().progress.first;
  if (first.empty()) return "waits for a site with a running camera";
  const auto known = table.reports().sites.find(first);
  if (known == table.reports().sites.end() || known->second.down_ms > 0)
    return fmt::format("waits for {}, which is not up; --first chooses another site", first);
  const Report& report = known->second.report;
  if (report.order != table.rollout().wanted.number) return fmt::format("goes to {} with its next report", first);
  return fmt::format("{} {}{}{}", report.phase == Phase::kTrial ? "is on trial at" : "is on its way to", first,
                     report.note.empty() ? "" : ": ", report.note);
}

nlohmann::json rollout_json(const SiteTable& table) {
  const Order& wanted = table.rollout().wanted;
  const Progress& progress = table.reports().progress;
  const std::size_t done = count_in_phase(table, Phase::kDone);
  const std::size_t total = table.reports().sites.size() - count_in_phase(table, Phase::kSkipped);
  std::string state = done == total ? "done" : "all";
  std::string words = fmt::format("{} at {} of {} sites", wanted.withdrawn.empty() ? "is accepted" : "is back", done, total);
  if (progress.stage == Stage::kFirst) std::tie(state, words) = std::pair("first", first_site_words(table));
  if (progress.stage == Stage::kStopped) std::tie(state, words) = std::pair("stopped", "has stopped, because " + progress.why);
  return {{"model", wanted.name},
          {"state", state},
          {"first", progress.first},
          {"confirmed", wanted.is_confirmed},
          {"sites_done", done},
          {"sites", total},
          {"text", fmt::format("{} {}", wanted.name, words)}};
}

}  // namespace

nlohmann::json overview_json(const SiteTable& table) {
  nlohmann::json sites = nlohmann::json::array();
  for (const OverviewRow& row : overview_rows(table)) {
    const SiteRecord record = row.record != nullptr ? *row.record : SiteRecord();
    const Report& report = record.report;
    sites.push_back({{"name", row.name},
                     {"state", row.state},
                     {"last_contact_ms", record.seen_ms},
                     {"program", report.program},
                     {"model", report.model},
                     {"model_hash", report.model_hash},
                     {"phase", to_string(report.phase)},
                     {"note", report.note},
                     {"cameras", report.cameras},
                     {"cameras_up", report.cameras_up},
                     {"alarms", report.alarms},
                     {"month_bytes", report.month_bytes},
                     {"budget_bytes", report.budget_bytes},
                     {"problems", row.problems}});
  }
  nlohmann::json overview{{"sites", std::move(sites)}};
  if (table.rollout().wanted.number > 0) overview["rollout"] = rollout_json(table);
  return overview;
}

void add_site_metrics(const SiteTable& table, metrics::Exposition& out) {
  for (const OverviewRow& row : overview_rows(table)) {
    const metrics::Labels site{{"site", row.name}};
    out.add(kSiteUp, site, row.state == "up" ? 1 : 0);
    out.add(kSiteProblems, site, static_cast<double>(row.problems.size()));
    if (row.record == nullptr) continue;
    const Report& report = row.record->report;
    out.add(kSiteContact, site, static_cast<double>(row.record->seen_ms) / 1e3);
    out.add(kSiteVersions, {{"site", row.name}, {"program", report.program}, {"model_hash", report.model_hash}}, 1);
    for (const auto& [family, value] : {std::pair{&kSiteCameras, report.cameras},
                                        {&kSiteCamerasUp, report.cameras_up},
                                        {&kSiteAlarms, report.alarms},
                                        {&kSiteMonth, report.month_bytes},
                                        {&kSiteBudget, report.budget_bytes}})
      out.add(*family, site, static_cast<double>(value));
  }
  out.add(kRolloutSites, {}, static_cast<double>(count_in_phase(table, Phase::kDone)));
  out.add(kRolloutStopped, {}, table.reports().progress.stage == Stage::kStopped ? 1 : 0);
}

}  // namespace tideline::multisite
