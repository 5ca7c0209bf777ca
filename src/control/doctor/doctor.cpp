#include "control/doctor/doctor.h"

#include <algorithm>
#include <functional>

#include <fmt/format.h>

#include "control/doctor/checks.h"
#include "net/access/node_access.h"

namespace tideline::doctor {

std::string_view to_string(Check check) {
  switch (check) {
    case Check::kReachability: return "reachability";
    case Check::kCertificate: return "certificate";
    case Check::kVersion: return "version";
    case Check::kClock: return "clock";
    case Check::kDisk: return "disk";
    case Check::kSettings: return "settings";
    case Check::kLink: return "link";
    case Check::kModel: return "model";
    case Check::kSource: return "source";
    case Check::kSink: return "sink";
    case Check::kTask: return "task";
  }
  return "unknown";
}

std::string rough_duration(std::chrono::seconds time) {
  using namespace std::chrono;
  if (time < minutes(2)) return fmt::format("{} s", time.count());
  if (time < hours(2)) return fmt::format("{} min", round<minutes>(time).count());
  if (time < days(2)) return fmt::format("{} h", round<hours>(time).count());
  return fmt::format("{} days", round<days>(time).count());
}

Result<Report> examine(const Cluster& cluster, const Options& options, const Control& control) {
  const auto transport = make_node_transport(options.access);
  Examination examination{cluster, options, control, *transport,
                          Report{.survey = survey_cluster(*transport, cluster, SurveyScope::kPaths, control.cancel)}};
  examination.report.nodes.resize(cluster.nodes.size());
  examination.report.links.resize(cluster.links.size());
  for (const auto check : {check_own_certificate, check_reachability, check_node_certificates, check_hosts, check_links}) {
    TIDELINE_CHECK_OK(control.check());
    check(examination);
  }
  TIDELINE_CHECK_OK(control.check());
  std::ranges::stable_sort(examination.report.findings, std::greater(), &Finding::severity);
  return std::move(examination.report);
}

}  // namespace tideline::doctor
