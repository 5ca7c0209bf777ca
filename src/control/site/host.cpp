#include "control/site/host.h"

#include <cstdlib>
#include <utility>

#include "control/local/local_cluster.h"
#include "core/base/address.h"
#include "core/base/log.h"
#include "core/platform/host.h"
#include "core/platform/temp_folder.h"
#include "net/authority/renewer.h"
#include "net/health/survey.h"
#include "net/transport/transport.h"

namespace tideline::site {
namespace {

bool is_listening(const Node& node, const CancelToken& cancel) {
  const auto transport = make_tcp_transport({});
  const Survey survey = survey_cluster(*transport, {.nodes = {node}, .links = {}}, SurveyScope::kNodes, cancel);
  const std::optional<NodeReply>& reply = survey.nodes.front().reply;
  return reply && reply->status.name == node.name;
}

}  // namespace

struct Host::Child {
  TempFolder folder;
  std::unique_ptr<LocalCluster> process;
};

const Node* own_node_in(const Cluster& cluster, const Settings& settings) {
  for (const Node& node : cluster.nodes)
    if (node.name == settings.own_node && to_string(Address{node.host, node.port}) == kOwnNodeAddress) return &node;
  return nullptr;
}

Host::Host() = default;
Host::~Host() = default;

Result<std::unique_ptr<Host>> Host::open(const std::string& fleet_file, std::shared_ptr<trust::Credentials> credentials) {
  std::unique_ptr<Host> host(new Host());
  host->fleet_file_ = fleet_file;
  host->credentials_ = std::move(credentials);
  const std::optional<std::string> folder = host->folder_ = folder_of(fleet_file);
  if (!folder) return host;
  TIDELINE_TRY(host->settings_, read_settings(*folder));
  TIDELINE_TRY(const Texts secrets, read_secrets(*folder));
  for (const auto& [name, value] : secrets)
    if (::setenv(name.c_str(), value.c_str(), 0) != 0) return Error{ErrorCode::kOverloaded, "out of memory"};
  if (host->credentials_) {
    host->settings_.own_node.clear();
  } else if (has(*folder, kCoordinatorTrust)) {
    TIDELINE_TRY(host->credentials_, authority::open_renewing(path_in(*folder, kCoordinatorTrust)));
    host->node_trust_ = path_in(*folder, kNodeTrust);
  }
  return host;
}

Status Host::start(Node node, const CancelToken& cancel) {
  // As `tideline node` does by default.
  if (!node.workers) node.workers = node.device.empty() && node.threads == 1 && node.slowdown <= 1 ? allowed_cores() : 1;
  TIDELINE_TRY(TempFolder folder, TempFolder::make("tideline-node"));
  const LocalOptions options{.store_folder = folder.path() + "/segments",
                             .emulation = LinkEmulation::kNone,
                             .log_folder = folder.path() + "/logs",
                             .cameras = {},
                             .trust = node_trust_};
  TIDELINE_TRY(auto process, LocalCluster::start({.nodes = {std::move(node)}, .links = {}}, options, cancel));
  child_ = std::make_unique<Child>(Child{std::move(folder), std::move(process)});
  return {};
}

const Node* Host::own_node() const { return child_ ? &child_->process->cluster().nodes.front() : nullptr; }

Result<fleet::Fleet> Host::load_fleet(const CancelToken& cancel) {
  TIDELINE_TRY(fleet::Fleet fleet, fleet::load_fleet(fleet_file_));
  if (fleet.is_local && credentials_) return Error{ErrorCode::kInvalidArgument, "--trust needs a `cluster` in the fleet file"};
  const Node* const wanted = fleet.is_local ? &fleet.cluster.nodes.front() : own_node_in(fleet.cluster, settings_);
  if (!std::exchange(has_loaded_, true) && wanted != nullptr) {
    uses_running_node_ = may_use_running_node_ && !fleet.is_local && !credentials_ && is_listening(*wanted, cancel);
    if (uses_running_node_)
      log(LogLevel::kInfo, "using the node '" + wanted->name + "' that listens at " + kOwnNodeAddress);
    else
      TIDELINE_CHECK_OK(start(*wanted, cancel));
  }
  if (uses_running_node_ && !fleet.is_local) return fleet;
  const Node* const running = own_node();
  if (wanted == nullptr && running == nullptr) return fleet;
  if (wanted == nullptr || running == nullptr)
    return Error{ErrorCode::kInvalidArgument, folder_ ? "restart the site to change the name or address of its own node"
                                                      : "restart `fleet up` to add or remove `cluster`"};
  Node& node = fleet.cluster.nodes[node_index(fleet.cluster, wanted->name)];
  node.host = running->host;
  node.port = running->port;
  return fleet;
}

Status Host::check() {
  if (const auto ended = child_ ? child_->process->news() : std::vector<std::string>(); !ended.empty())
    return Error{ErrorCode::kDisconnected, ended.front()};
  return {};
}

}  // namespace tideline::site
