#include "control/site/host.h"

#include <filesystem>
#include <utility>

#include <unistd.h>

#include "control/local/local_cluster.h"
#include "control/site/folder_edit.h"
#include "control/site/roster.h"
#include "core/base/address.h"
#include "core/base/backoff.h"
#include "core/base/error_reason.h"
#include "core/base/hash.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/name.h"
#include "core/platform/files.h"
#include "core/platform/host.h"
#include "core/platform/private_folders.h"
#include "core/platform/stored_variables.h"
#include "core/platform/temp_folder.h"
#include "models/engine/devices.h"
#include "net/access/node_access.h"
#include "net/authority/renewer.h"
#include "net/health/survey.h"
#include "net/trust/credentials.h"
#include "planning/cost/node_speeds.h"
#include "planning/fleet/fleet_loader.h"
#include "runtime/camera/known_keys.h"

namespace tideline::site {
namespace {

// The previous log has this size too.
constexpr std::uintmax_t kNodeLogBytesMax = 500'000;
constexpr std::chrono::seconds kNodeLogCheckPeriod{10};
// A node that has run this long is restarted at once.
constexpr std::chrono::minutes kNodeStableTime{1};

// On a server's node, so that no site can use it up. The first is enough for 30 cameras.
constexpr const char* kSiteConnectionsMax = "128";
constexpr const char* kSiteStoreBytesMax = "4GB";

// The node appends to the file, and so continues at its new end.
void limit_node_log(const std::string& file) {
  std::error_code error;
  if (std::filesystem::file_size(file, error) <= kNodeLogBytesMax || error) return;
  std::filesystem::copy_file(file, file + ".previous", std::filesystem::copy_options::overwrite_existing, error);
  std::filesystem::resize_file(file, 0, error);
}

// A node of another version is an error, since a new node would silently run without its cameras and results.
Result<bool> is_listening(const Node& node, const CancelToken& cancel) {
  const auto transport = make_node_transport({});
  const Cluster alone{.nodes = {node}, .links = {}};
  const Survey survey = survey_cluster(*transport, alone, SurveyScope::kNodes, cancel);
  const std::optional<NodeReply>& reply = survey.nodes.front().reply;
  if (reply) return reply->status.name == node.name;
  if (Error error = survey.error(alone, 0); error.reason == ErrorReason::kOtherVersion) return error;
  return false;
}

// Changes when the site joins or leaves a server, and not with a renewal.
std::string uplink_mark(const std::string& folder) {
  const auto key = read_file(path_in(path_in(folder, kUplinkTrust), trust::kKeyFile), limits::kYamlFileBytesMax);
  return key ? sha256(*key).hex() : "";
}

}  // namespace

struct Host::Child {
  std::optional<TempFolder> temporary;
  std::string log_file;
  std::unique_ptr<LocalCluster> process;
  Backoff backoff{std::chrono::milliseconds(200), std::chrono::seconds(30)};
  SteadyTime started = std::chrono::steady_clock::now();
  std::optional<SteadyTime> restart_at;  // set while it is dead
  SteadyTime log_check_at;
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
  TIDELINE_CHECK_OK(host->read_variables());
  TIDELINE_TRY(const Roster roster, read_roster(*folder));
  host->listen_ = roster.listen;
  host->uplink_ = uplink_mark(*folder);
  camera::remember_keys_in(path_in(*folder, kCameraKeysFolder));
  if (host->credentials_) {
    host->settings_.own_node.clear();
  } else if (has(*folder, kCoordinatorTrust)) {
    TIDELINE_TRY(host->credentials_, authority::open_renewing(path_in(*folder, kCoordinatorTrust)));
    host->node_trust_ = path_in(*folder, kNodeTrust);
  }
  return host;
}

Status Host::read_variables(const FolderEdit* edit) {
  if (!folder_) return {};
  if (edit != nullptr) {
    TIDELINE_TRY(Texts added, read_secrets(edit->view()));
    std::erase_if(added, [&](const auto& secret) { return secrets_.contains(secret.first); });
    store_variables(added);
    return {};
  }
  TIDELINE_TRY(secrets_, read_secrets(*folder_));
  store_variables(secrets_);
  return {};
}

Status Host::start(Node node, const CancelToken& cancel) {
  // As `tideline node` does by default.
  if (node.omits_threads) node.threads = std::max(1, usual_threads(node.device) / node.workers.value_or(1));
  if (!node.workers) node.workers = node.device.empty() && node.threads == 1 && node.slowdown <= 1 ? allowed_cores() : 1;
  node.chooses_threads = uses_idle_cores(node);
  auto child = std::make_unique<Child>();
  // A second coordinator is refused later, and must leave the store of the first alone.
  std::string folder = keeps_node_in_folder_ && folder_ && !is_running(*folder_) ? path_in(*folder_, kNodeFolder) : "";
  if (folder.empty() || make_private_folders(folder) || ::access(folder.c_str(), W_OK) != 0) {
    TIDELINE_TRY(child->temporary, TempFolder::make("tideline-node"));
    folder = child->temporary->path();
  }
  child->log_file = path_in(folder, file_name_of_node(node.name) + ".log");
  LocalOptions options{
      .store_folder = folder, .emulation = LinkEmulation::kNone, .log_folder = folder, .cameras = {}, .trust = node_trust_};
  if (!child->temporary && !listen_.empty() && !node_trust_.empty()) {
    TIDELINE_TRY(options.listen, parse_address(listen_));
    options.words = {"--identity-connections", kSiteConnectionsMax, "--identity-store-bytes", kSiteStoreBytesMax};
  }
  TIDELINE_TRY(child->process, LocalCluster::start({.nodes = {std::move(node)}, .links = {}}, options, cancel));
  child_ = std::move(child);
  return {};
}

const Node* Host::own_node() const { return child_ ? &child_->process->cluster().nodes.front() : nullptr; }

Result<fleet::Fleet> Host::load_fleet(const CancelToken& cancel, const FolderEdit* edit, const fleet::ModelChoice& choose) {
  TIDELINE_CHECK_OK(read_variables(edit));
  const auto staged = [&](const std::string& path) {
    if (edit == nullptr || (!folder_ && path != fleet_file_)) return path;
    return edit->staged(path == fleet_file_ ? edited_file(path) : path);
  };
  // A site outlasts the removal of its last source.
  TIDELINE_TRY(fleet::Fleet fleet, fleet::load_staged_fleet(fleet_file_, folder_.has_value(), staged, choose));
  if (fleet.is_local && credentials_) return Error{ErrorCode::kInvalidArgument, "--trust needs a `cluster` in the fleet file"};
  const Node* const wanted = fleet.is_local ? &fleet.cluster.nodes.front() : own_node_in(fleet.cluster, settings_);
  if (!std::exchange(has_loaded_, true) && wanted != nullptr) {
    if (may_use_running_node_ && !fleet.is_local && !credentials_) {
      TIDELINE_TRY(uses_running_node_, is_listening(*wanted, cancel));
    }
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

std::vector<std::string> Host::supervise(const CancelToken& cancel) {
  if (!child_) return {};
  Child& child = *child_;
  const SteadyTime now = std::chrono::steady_clock::now();
  if (now >= child.log_check_at) {
    limit_node_log(child.log_file);
    child.log_check_at = now + kNodeLogCheckPeriod;
  }
  std::vector<std::string> news = child.process->news();
  if (!news.empty()) {
    news.front() += "; it is restarted, and its log is " + child.log_file;
    if (now - child.started > kNodeStableTime) child.backoff.reset();
    child.restart_at = deadline_in(child.backoff.next());
  }
  if (!child.restart_at || now < *child.restart_at) return news;
  const Status restarted = child.process->restart(0, cancel);
  child.started = std::chrono::steady_clock::now();
  child.restart_at = restarted ? std::nullopt : std::optional(deadline_in(child.backoff.next()));
  if (!restarted && !cancel.cancelled()) news.push_back(restarted.error().message);
  return news;
}

bool Host::needs_restart() const {
  if (!folder_) return false;
  const auto settings = read_settings(*folder_);
  if (settings && (settings->dashboard != settings_.dashboard || settings->records_all_visits != settings_.records_all_visits))
    return true;
  if (const auto roster = read_roster(*folder_); (roster && roster->listen != listen_) || uplink_mark(*folder_) != uplink_)
    return true;
  const auto cluster = load_cluster(path_in(*folder_, kClusterFile));
  const Node* const wanted = cluster ? own_node_in(*cluster, settings_) : nullptr;
  return wanted != nullptr && own_node() != nullptr && wanted->device != own_node()->device;
}

}  // namespace tideline::site
