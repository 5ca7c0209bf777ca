// What the checks of examine() share. Each reads the survey and adds its findings.
#pragma once

#include <string>
#include <utility>

#include "control/doctor/doctor.h"
#include "core/base/error_kinds.h"

namespace tideline::doctor {

struct Examination {
  const Cluster& cluster;
  const Options& options;
  const Control& control;
  Transport& transport;
  Report report;
  bool is_own_certificate_valid = true;

  void add(Severity severity, Check check, std::string_view subject, std::string_view message, std::string_view fix) {
    report.findings.push_back({severity, check, std::string(subject), std::string(message), std::string(fix)});
  }
  // `fix` serves where the error has none.
  void add_error(Severity severity, Check check, std::string_view subject, const Error& error, std::string_view fix = "") {
    add(severity, check, subject, cause_of(error), error.fix.empty() ? fix : error.fix);
  }
  const Node& from(const Link& link) const { return cluster.nodes[static_cast<std::size_t>(link.from)]; }
  const Node& to(const Link& link) const { return cluster.nodes[static_cast<std::size_t>(link.to)]; }
  std::string name_of(const Link& link) const { return from(link).name + " -> " + to(link).name; }
  Address address_over(const Link& link) const {
    return link.host.empty() ? Address{to(link).host, to(link).port} : Address{link.host, link.port};
  }
};

inline bool is_denial(const Error& error) { return tideline::is_denial(error.code); }
// "45 s", "12 min", "3 h", "20 days"
std::string rough_duration(std::chrono::seconds time);

void check_own_certificate(Examination& examination);
void check_reachability(Examination& examination);
void check_node_certificates(Examination& examination);
void check_hosts(Examination& examination);
void check_links(Examination& examination);

}  // namespace tideline::doctor
