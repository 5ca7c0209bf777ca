// Checks a running cluster against its file: reachability, versions, clocks, certificates, disks, settings and links. It changes
// nothing on the nodes. docs/internals/formats/other-output.md lists the checks and their thresholds. Stateless; thread-safe.
//
//   TIDELINE_TRY(const doctor::Report report, doctor::examine(cluster, {.access = access}, control));
//   for (const doctor::Finding& finding : report.findings) fmt::print("{}: {}\n", finding.message, finding.fix);
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/control.h"
#include "core/base/result.h"
#include "net/access/node_access.h"
#include "net/client/link_speed.h"
#include "net/health/survey.h"
#include "planning/cluster/cluster.h"

namespace tideline::doctor {

// In rising order. The last three are errors.
enum class Severity { kNote, kWarning, kFailed, kUnreachable, kDenied };
inline bool is_error(Severity severity) { return severity >= Severity::kFailed; }

enum class Check { kReachability, kCertificate, kVersion, kClock, kDisk, kSettings, kLink, kModel, kSource, kSink, kTask };
std::string_view to_string(Check check);

// `message` may quote a peer: print it through printable().
struct Finding {
  Severity severity = Severity::kNote;
  Check check = Check::kReachability;
  std::string subject;  // a node's name, "FROM -> TO", "task NAME" and the like, kThisMachine or kAllLinks
  std::string message;
  std::string fix;
};
// No node can have these names.
inline constexpr std::string_view kThisMachine = "this machine";
inline constexpr std::string_view kAllLinks = "all links";

// What is known of a node. Empty where it did not respond.
struct NodeHealth {
  std::optional<Millis> clock_offset = {};  // positive: ahead of this machine
  std::optional<Bytes> disk_free_bytes = {};
  std::optional<trust::WallTime> certificate_expiry = {};
};

struct Report {
  Survey survey;
  std::vector<NodeHealth> nodes = {};                // as in the cluster
  std::vector<std::optional<LinkSpeed>> links = {};  // empty where not measured
  std::vector<Finding> findings = {};                // the most severe first
};

struct Options {
  NodeAccess access = {};
  bool measures_links = true;
};

// Fails only with kCancelled: everything else is a finding.
Result<Report> examine(const Cluster& cluster, const Options& options, const Control& control);

}  // namespace tideline::doctor
