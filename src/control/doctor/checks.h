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
    report.findings.push_back({severity, check, std::string(subject), message, fix});
  }
  // For a message of the form "cause; fix". `fix` serves where it names none.
  void add_advice(Severity severity, Check check, std::string_view subject, std::string_view message, std::string fix);
  const Node& from(const Link& link) const { return cluster.nodes[static_cast<std::size_t>(link.from)]; }
  const Node& to(const Link& link) const { return cluster.nodes[static_cast<std::size_t>(link.to)]; }
  std::string name_of(const Link& link) const { return from(link).name + " -> " + to(link).name; }
  Address address_over(const Link& link) const {
    return link.host.empty() ? Address{to(link).host, to(link).port} : Address{link.host, link.port};
  }
};

inline bool is_denial(const Error& error) { return tideline::is_denial(error.code); }
// The message without the client's hint, which a finding's fix replaces.
std::string cause_of(const Error& error);
// "45 s", "12 min", "3 h", "20 days"
std::string rough_duration(std::chrono::seconds time);

void check_own_certificate(Examination& examination);
void check_reachability(Examination& examination);
void check_node_certificates(Examination& examination);
void check_hosts(Examination& examination);
void check_links(Examination& examination);

}  // namespace tideline::doctor
