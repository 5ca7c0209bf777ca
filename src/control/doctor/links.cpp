// Measured links against the cluster file.
#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "control/doctor/checks.h"
#include "net/client/client.h"
#include "net/trust/credentials.h"

namespace tideline::doctor {
namespace {

// Wide enough for the noise of one measurement on a link in service.
constexpr double kBandwidthShareMin = 0.7;
constexpr double kRttFactorMax = 1.5;
constexpr Millis kRttSlack{10};
// The file states what can be relied on, so only a much faster link is worth a note.
constexpr double kBandwidthFactorMax = 3;

// From as near to the link as this machine can connect: a slower link before it would hide its speed.
Result<LinkSpeed> measure_from_nearest(const Examination& examination, const Link& link) {
  const auto& route = examination.report.survey.nodes[static_cast<std::size_t>(link.from)].route;
  Cluster approach{.nodes = examination.cluster.nodes, .links = {}};
  for (const std::size_t index : route) approach.links.push_back(examination.cluster.links[index]);
  approach.source = route.empty() ? link.from : approach.links.front().from;
  ClusterClient client(examination.transport, approach);
  return measure_link(client, link, examination.control.cancel);
}

void compare_bandwidth(Examination& examination, const Link& link, std::string_view key, double measured, double stated) {
  if (link.monthly_bytes > 0 && std::min(measured, stated) > kBudgetedBytesPerSecondMax) return;
  const bool is_slow = measured < kBandwidthShareMin * stated;
  if (!is_slow && !(std::isfinite(measured) && measured > kBandwidthFactorMax * stated)) return;
  const std::string write = fmt::format("write `{}: {}` in the cluster file", key, format_bandwidth(measured));
  examination.add(is_slow ? Severity::kFailed : Severity::kNote, Check::kLink, examination.name_of(link),
                  fmt::format("{} is {}, but the file says {}", key, format_bandwidth(measured), format_bandwidth(stated)),
                  write + (is_slow ? ", or repair the link" : ", if you can rely on it"));
}

void compare_link(Examination& examination, const Link& link, const LinkSpeed& speed) {
  compare_bandwidth(examination, link, "bandwidth", speed.bytes_per_s, link.bytes_per_s);
  compare_bandwidth(examination, link, "bandwidth_back", speed.back_bytes_per_s, link.back_bytes_per_s);
  if (speed.rtt > kRttFactorMax * link.rtt + kRttSlack)
    examination.add(Severity::kFailed, Check::kLink, examination.name_of(link),
                    fmt::format("rtt is {}, but the file says {}", format_millis(speed.rtt), format_millis(link.rtt)),
                    fmt::format("write `rtt: {:.0f}ms` in the cluster file, or repair the link", speed.rtt.count()));
}

}  // namespace

void check_links(Examination& examination) {
  const std::vector<Link>& links = examination.cluster.links;
  if (links.empty()) return;
  if (!examination.options.measures_links)
    return examination.add(Severity::kNote, Check::kLink, kAllLinks, "links were not measured", "omit --no-links");
  if (const auto& credentials = examination.options.access.credentials;
      credentials && credentials->identity().role == trust::Role::kObserver)
    return examination.add(Severity::kNote, Check::kLink, kAllLinks,
                           "links were not measured: an observer may not send test data",
                           "pass --trust with a certificate of role caller");
  // One at a time: links may share a medium.
  for (std::size_t i = 0; i < links.size() && !examination.control.cancel.cancelled(); ++i) {
    const Survey& survey = examination.report.survey;
    const Link& link = links[i];
    const std::string name = examination.name_of(link);
    const bool are_ends_up =
        survey.nodes[static_cast<std::size_t>(link.from)].reply && survey.nodes[static_cast<std::size_t>(link.to)].reply;
    if (!are_ends_up || survey.links[i].error) continue;
    if (!survey.links[i].is_tried) {
      examination.add(Severity::kNote, Check::kLink, name, "not checked: it cannot be probed from here",
                      fmt::format("run this command where '{}' is directly reachable", examination.from(link).name));
      continue;
    }
    examination.control.report({"Measuring links", i, links.size(), name});
    const auto speed = measure_from_nearest(examination, link);
    if (!speed) {
      examination.add(Severity::kFailed, Check::kLink, name,
                      "carries small messages, but not test data: " + cause_of(speed.error()),
                      "check the link for congestion, packet loss and a wrong MTU");
      continue;
    }
    examination.report.links[i] = *speed;
    compare_link(examination, link, *speed);
  }
}

}  // namespace tideline::doctor
