// tideline doctor: the options and output of control/doctor.
#include <cmath>
#include <filesystem>
#include <memory>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "commands.h"
#include "control/doctor/doctor.h"
#include "control/doctor/site_checks.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "options/site_options.h"
#include "options/trust_option.h"
#include "planning/choose/read_inputs.h"

namespace tideline::app {
namespace {

struct DoctorArguments {
  std::string cluster;
  bool skips_links = false;
};

std::string_view severity_name(doctor::Severity severity) {
  if (doctor::is_error(severity)) return "error";
  return severity == doctor::Severity::kWarning ? "warning" : "note";
}

int doctor_exit_code(const doctor::Report& report) {
  switch (report.findings.empty() ? doctor::Severity::kNote : report.findings.front().severity) {
    case doctor::Severity::kDenied: return kExitDenied;
    case doctor::Severity::kUnreachable: return kExitUnreachable;
    case doctor::Severity::kFailed: return kExitThresholdMissed;
    default: return kExitOk;
  }
}

const std::string& name_at(const Cluster& cluster, NodeId node) { return cluster.nodes[static_cast<std::size_t>(node)].name; }

// The node that forwarded its reply; empty for a direct connection.
std::string forwarder_of(const Cluster& cluster, const SurveyedNode& node) {
  return node.route.empty() ? "" : name_at(cluster, cluster.links[node.route.back()].from);
}

nlohmann::json doctor_json(const Cluster& cluster, const doctor::Report& report) {
  nlohmann::json json{{"ok", doctor_exit_code(report) == kExitOk},
                      {"findings", nlohmann::json::array()},
                      {"nodes", nlohmann::json::array()},
                      {"links", nlohmann::json::array()}};
  for (const doctor::Finding& finding : report.findings)
    json["findings"].push_back({{"severity", severity_name(finding.severity)},
                                {"check", to_string(finding.check)},
                                {"subject", finding.subject},
                                {"message", finding.message},
                                {"fix", finding.fix}});
  for (std::size_t i = 0; i < cluster.nodes.size(); ++i) {
    const SurveyedNode& seen = report.survey.nodes[i];
    const doctor::NodeHealth& health = report.nodes[i];
    json["nodes"].push_back(
        {{"name", cluster.nodes[i].name},
         {"up", seen.reply.has_value()},
         {"version", seen.reply ? nlohmann::json(printable(seen.reply->status.version)) : nlohmann::json()},
         {"through", seen.route.empty() ? nlohmann::json() : nlohmann::json(forwarder_of(cluster, seen))},
         {"clock_offset_ms", health.clock_offset ? nlohmann::json(health.clock_offset->count()) : nlohmann::json()},
         {"disk_free_bytes", health.disk_free_bytes ? nlohmann::json(*health.disk_free_bytes) : nlohmann::json()},
         {"certificate_expiry_unix_s",
          health.certificate_expiry ? nlohmann::json(health.certificate_expiry->time_since_epoch().count()) : nlohmann::json()}});
  }
  for (std::size_t i = 0; i < cluster.links.size(); ++i) {
    const SurveyedLink& seen = report.survey.links[i];
    const std::optional<LinkSpeed>& speed = report.links[i];
    // An infinite number is written as null.
    json["links"].push_back({{"from", name_at(cluster, cluster.links[i].from)},
                             {"to", name_at(cluster, cluster.links[i].to)},
                             {"up", seen.is_tried ? nlohmann::json(!seen.error) : nlohmann::json()},
                             {"rtt_ms", speed ? nlohmann::json(speed->rtt.count()) : nlohmann::json()},
                             {"bandwidth_bit_s", speed ? nlohmann::json(8 * speed->bytes_per_s) : nlohmann::json()},
                             {"bandwidth_back_bit_s", speed ? nlohmann::json(8 * speed->back_bytes_per_s) : nlohmann::json()}});
  }
  return json;
}

void print_doctor_nodes(const Cluster& cluster, const doctor::Report& report) {
  using report::Table;
  Table table({{"node", "node", Table::kLeft},
               {"reached", "reached", Table::kLeft},
               {"clock", "clock"},
               {"disk free", "disk_free"},
               {"certificate until", "certificate", Table::kLeft},
               {"version", "version", Table::kLeft}});
  for (std::size_t i = 0; i < cluster.nodes.size(); ++i) {
    const SurveyedNode& seen = report.survey.nodes[i];
    const doctor::NodeHealth& health = report.nodes[i];
    const std::string reached = seen.route.empty() ? "directly" : "through " + forwarder_of(cluster, seen);
    table.add({cluster.nodes[i].name, seen.reply ? reached : "no",
               health.clock_offset ? fmt::format("{:+.1f} s", std::round(health.clock_offset->count() / 100) / 10 + 0.0) : "-",
               health.disk_free_bytes ? format_bytes(*health.disk_free_bytes) : "-",
               health.certificate_expiry ? trust::format_time(*health.certificate_expiry) : "-",
               seen.reply ? printable(seen.reply->status.version) : "-"});
  }
  fmt::print("{}\n", table.text());
}

void print_doctor_links(const Cluster& cluster, const doctor::Report& report) {
  using report::Table;
  Table table({{"from", "from", Table::kLeft},
               {"to", "to", Table::kLeft},
               {"up", "up", Table::kLeft},
               {"rtt", "rtt"},
               {"bandwidth", "bandwidth"},
               {"back", "back"}});
  const auto rate = [](double bytes_per_s) { return std::isfinite(bytes_per_s) ? format_bandwidth(bytes_per_s) : "unknown"; };
  for (std::size_t i = 0; i < cluster.links.size(); ++i) {
    const SurveyedLink& seen = report.survey.links[i];
    const std::optional<LinkSpeed>& speed = report.links[i];
    const char* const state = seen.error ? "no" : "yes";
    table.add({name_at(cluster, cluster.links[i].from), name_at(cluster, cluster.links[i].to), seen.is_tried ? state : "unknown",
               speed ? format_millis(speed->rtt) : "-", speed ? rate(speed->bytes_per_s) : "-",
               speed ? rate(speed->back_bytes_per_s) : "-"});
  }
  if (!cluster.links.empty()) fmt::print("{}\n", table.text());
}

void print_findings(const std::vector<doctor::Finding>& findings) {
  std::size_t errors = 0, warnings = 0;
  for (const doctor::Finding& finding : findings) {
    errors += doctor::is_error(finding.severity) ? 1 : 0;
    warnings += finding.severity == doctor::Severity::kWarning ? 1 : 0;
    fmt::print("{}: {}: {}\n  fix: {}\n", severity_name(finding.severity), printable(finding.subject, kMessageBytesMax),
               printable(finding.message, kMessageBytesMax), printable(finding.fix, kMessageBytesMax));
  }
  if (errors + warnings == 0)
    fmt::print("No problems found.\n");
  else
    fmt::print("{} error{}, {} warning{}.\n", errors, errors == 1 ? "" : "s", warnings, warnings == 1 ? "" : "s");
}

bool is_fleet_file(const std::string& path) {
  if (site::folder_of(path)) return true;
  // A pipe can be read only once.
  if (std::error_code ignored; !std::filesystem::is_regular_file(path, ignored)) return false;
  const auto text = read_file(path, limits::kYamlFileBytesMax);
  const auto root = parse_yaml(text ? *text : "", path);
  if (!root) return false;
  auto map = root->map();
  return map && map->optional("tasks").present();
}

Status run_doctor(const DoctorArguments& arguments, Context& context) {
  const std::string file = site::fleet_file_of(arguments.cluster);
  std::unique_ptr<site::Host> host;
  fleet::Fleet fleet;
  if (is_fleet_file(file)) {
    TIDELINE_TRY(host, open_host(context, file));
    TIDELINE_TRY(fleet, host->load_fleet(context.interrupted));
  } else {
    TIDELINE_TRY(fleet.cluster, read_cluster(file));
  }
  const Cluster& cluster = fleet.cluster;
  const doctor::Options options{.access = context.access(), .measures_links = !arguments.skips_links};
  TIDELINE_TRY(doctor::Report report, doctor::examine(cluster, options, StepBar(context).control()));
  doctor::SiteSummary checked;
  if (host) {
    TIDELINE_TRY(checked, doctor::examine_site(file, fleet, report, StepBar(context).control()));
  }
  if (context.output == Output::kJson) {
    nlohmann::json json = doctor_json(cluster, report);
    if (host)
      json["site"] = {
          {"running", checked.is_running}, {"models", checked.models}, {"sources", checked.sources}, {"sinks", checked.sinks}};
    fmt::print("{}\n", json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
  } else {
    print_doctor_nodes(cluster, report);
    print_doctor_links(cluster, report);
    if (host)
      fmt::print("Checked {} model(s), {} source(s) and {} sink(s). The site is {}.\n", checked.models, checked.sources,
                 checked.sinks, checked.is_running ? "running" : "not running");
    print_findings(report.findings);
  }
  context.exit_code = doctor_exit_code(report);
  return {};
}

}  // namespace

void add_doctor_command(CLI::App& app, Context& context) {
  auto* command = app.add_subcommand("doctor", "Check a site or a cluster, and name the fix for each problem");
  const auto arguments = std::make_shared<DoctorArguments>();
  command->add_option("cluster", arguments->cluster, "Site folder, fleet file or cluster file")->required()->type_name("FILE");
  command->add_flag("--no-links", arguments->skips_links,
                    "Do not measure the links, which sends up to 16 MB at a time over each");
  add_trust_option(*command, context);
  add_output_option(*command, context);
  command->footer(
      "Checks reachability, versions, clocks, certificates, disk space and link speeds (docs/operate/troubleshooting.md).\n"
      "Of a site or a fleet, it also checks models, sources and sinks.\n"
      "The exit code is 6 when authentication fails, 5 when something is unreachable, and 8 when another check fails.\n"
      "Examples:\n"
      "  tideline doctor home\n"
      "  tideline doctor cluster.yaml\n"
      "  tideline doctor cluster.yaml --trust /etc/tideline/trust --no-links -o json");
  on_run(*command, context, [arguments, &context] { return run_doctor(*arguments, context); });
}

}  // namespace tideline::app
