// Nodes and links that do not respond, or refuse the connection.
#include <fmt/format.h>

#include "control/doctor/checks.h"
#include "core/platform/own_address.h"
#include "net/transport/tls.h"
#include "planning/cluster/routes.h"

namespace tideline::doctor {
namespace {

// The error of a direct connection without its fix, for which a finding has its own field.
std::string at_address(const Node& node, const Error& error) {
  return fmt::format("cannot {} node '{}' at {}: {}", is_denial(error.code) ? "use" : "reach", node.name,
                     to_string(Address{node.host, node.port}), cause_of(error));
}

void add_denial(Examination& examination, const Node& node, const Error& error, const std::string& message) {
  if (!examination.is_own_certificate_valid)
    return examination.add(Severity::kDenied, Check::kCertificate, node.name, message,
                           "correct the certificate of this machine first");
  if (error.reason == ErrorReason::kWrongCertificate)
    return examination.add(Severity::kDenied, Check::kCertificate, node.name, message,
                           fmt::format("correct its address in the cluster file, or give it its own certificate: `tideline trust "
                                       "issue DIR {} --role node --out FOLDER`",
                                       node.name));
  if (!error.fix.empty()) return examination.add(Severity::kDenied, Check::kCertificate, node.name, message, error.fix);
  examination.add(Severity::kDenied, Check::kCertificate, node.name, message,
                  examination.options.access.credentials
                      ? fmt::format("compare `tideline trust show FOLDER` here and on '{0}': both need the same authority and "
                                    "a correct clock, and its certificate needs the name '{0}' and the role node",
                                    node.name)
                      : "pass --trust FOLDER");
}

std::string fix_for_silent(const Node& node, const Error& error, bool has_tls) {
  switch (error.code) {
    case ErrorCode::kNotFound: return "correct its address in the cluster file, or the --name of the node at that address";
    case ErrorCode::kOverloaded: return "try again; if it persists, raise --connections on the node or `ulimit -n` here";
    case ErrorCode::kCorrupt: return "another program listens there: correct the port in the cluster file";
    default:
      return fmt::format(
          "start `tideline node --name {0} --listen ADDRESS:{1}` there{2}, and allow TCP port {1} in its firewall. If "
          "it is behind NAT, run this command and the coordinator on its side",
          node.name, node.port, has_tls ? " with its --trust or --join option" : "");
  }
}

void check_node(Examination& examination, std::size_t index) {
  const Cluster& cluster = examination.cluster;
  const Node& node = cluster.nodes[index];
  const SurveyedNode& seen = examination.report.survey.nodes[index];
  if (!seen.direct_error) return;
  if (seen.reply && !is_denial(*seen.direct_error))
    return examination.add(
        Severity::kNote, Check::kReachability, node.name,
        fmt::format("responds only through '{}' ({})", examination.from(cluster.links[seen.route.back()]).name,
                    at_address(node, *seen.direct_error)),
        "none for a split model. To read cameras, run tiles or train on it, give it an address that this machine reaches");
  const Error error = examination.report.survey.error(cluster, index);
  for (const Error* const each : {&error, &*seen.direct_error})
    if (each->reason == ErrorReason::kOtherVersion)
      return examination.add_error(Severity::kUnreachable, Check::kVersion, node.name, *each);
  if (is_denial(error))
    return add_denial(examination, node, error, error == *seen.direct_error ? at_address(node, error) : cause_of(error));
  if (seen.hidden_by)
    return examination.add(Severity::kUnreachable, Check::kReachability, node.name,
                           fmt::format("not checked: '{}' before it does not respond, and {}",
                                       cluster.nodes[*seen.hidden_by].name, at_address(node, *seen.direct_error)),
                           fmt::format("repair '{}' first", cluster.nodes[*seen.hidden_by].name));
  // The direct error has the address and the system's reason, which a forwarding node withholds.
  examination.add(Severity::kUnreachable, Check::kReachability, node.name, at_address(node, *seen.direct_error),
                  fix_for_silent(node, *seen.direct_error, examination.options.access.credentials != nullptr));
}

// A remote node that is given a loopback address calls its own machine, where it may find itself.
bool leads_to_own_loopback(const Examination& examination, const Link& link) {
  return is_loopback(examination.address_over(link)) && !is_own_host(examination.from(link).host);
}

std::string fix_for_link(const Examination& examination, const Link& link, const Error& error) {
  const Node &from = examination.from(link), &to = examination.to(link);
  const Address address = examination.address_over(link);
  if (error.reason == ErrorReason::kNextNotAllowed)
    return fmt::format("restart '{}' with --allow-next {}", from.name, to_string(address));
  if (error.code == ErrorCode::kOverloaded)
    return fmt::format("try again; if it persists, raise --connections on '{}'", error.node == to.name ? to.name : from.name);
  const std::string reverse = fmt::format("If '{}' is behind NAT, only it can connect: reverse the link, or remove it", to.name);
  if (leads_to_own_loopback(examination, link))
    return fmt::format("on '{}', {} is that machine itself: give the link an `address` at which it reaches '{}'. {}", from.name,
                       address.host, to.name, reverse);
  return fmt::format("allow connections from '{}' to {}, or give the link an `address` that works from there. {}", from.name,
                     to_string(address), reverse);
}

// By link: whether a plan can use it. A node that no route leads to may be the source of a fleet's task.
std::vector<bool> planned_links(const Cluster& cluster) {
  const auto routes = routes_of(cluster);
  std::vector<bool> is_planned(cluster.links.size(), true);
  if (!routes || !routes->complete) return is_planned;
  std::vector<bool> is_routed(cluster.nodes.size(), false);
  for (const Place& place : routes->places) is_routed[static_cast<std::size_t>(place.node)] = true;
  for (std::size_t i = 0; i < is_planned.size(); ++i) {
    const auto from = static_cast<std::size_t>(cluster.links[i].from);
    is_planned[i] = !is_routed[from] || cluster.nodes[from].tier != Tier::kCloud;
  }
  for (const Place& place : routes->places)
    if (place.depth > 0) is_planned[place.link] = true;
  return is_planned;
}

void check_link(Examination& examination, std::size_t index, bool is_planned) {
  const Link& link = examination.cluster.links[index];
  const Survey& survey = examination.report.survey;
  const std::optional<Error>& error = survey.links[index].error;
  // A dead node has its own finding.
  if (!error || !survey.nodes[static_cast<std::size_t>(link.to)].reply) return;
  const std::string name = examination.name_of(link);
  const std::string &from = examination.from(link).name, &to = examination.to(link).name;
  if (error->reason == ErrorReason::kOtherVersion)
    return examination.add_error(Severity::kUnreachable, Check::kVersion, name, *error);
  if (is_denial(*error) && !leads_to_own_loopback(examination, link))
    return examination.add(Severity::kDenied, Check::kCertificate, name,
                           fmt::format("'{}' and '{}' fail to authenticate each other", from, to),
                           fmt::format("read the reason in the log of '{}'. Both need the same authority and revocation list, a "
                                       "correct clock, and the right address for the link",
                                       from));
  const std::string message = fmt::format("'{}' is up, but '{}' cannot connect to it at {} ({})", to, from,
                                          to_string(examination.address_over(link)), cause_of(*error));
  if (is_planned)
    examination.add(Severity::kUnreachable, Check::kReachability, name, message, fix_for_link(examination, link, *error));
  else
    examination.add(Severity::kWarning, Check::kReachability, name, message,
                    fmt::format("remove the link: no route uses it, and results return over the connection that '{}' opens", to));
}

}  // namespace

void check_reachability(Examination& examination) {
  for (std::size_t i = 0; i < examination.cluster.nodes.size(); ++i) check_node(examination, i);
  const std::vector<bool> is_planned = planned_links(examination.cluster);
  for (std::size_t i = 0; i < is_planned.size(); ++i) check_link(examination, i, is_planned[i]);
}

}  // namespace tideline::doctor
