#include "control/local/local_cluster.h"

#include <algorithm>
#include <csignal>
#include <filesystem>

#include <fmt/format.h>
#include <unistd.h>

#include "core/base/address.h"
#include "core/base/limits.h"
#include "core/base/log_level.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/platform/child_environment.h"
#include "core/platform/files.h"

namespace tideline {
namespace {

constexpr std::uint16_t kNamespacePort = 7411;
constexpr std::chrono::seconds kStartTimeout{20};
constexpr std::chrono::seconds kEndTimeout{3};

// ": " and the error that a daemon ended with, such as an unusable device; its log may be in a temporary folder.
std::string logged_error(const std::string& log_file) {
  constexpr std::string_view kPrefix = "tideline: ";
  constexpr Bytes kLogBytesMax = 1 << 20;
  const auto text = read_file(log_file, kLogBytesMax);
  std::string last;
  for (const std::string& line : split(text ? *text : "", '\n'))
    if (line.starts_with(kPrefix)) last = ": " + printable(line.substr(kPrefix.size()), 1000);
  return last;
}

// "host:port" out of the one line that a daemon prints when it is ready.
Result<Address> wait_until_ready(Process& daemon, const std::string& node, const std::string& log_file,
                                 const CancelToken& cancel) {
  const auto line = daemon.read_line(std::chrono::steady_clock::now() + kStartTimeout, cancel);
  if (!line && line.error().code == ErrorCode::kCancelled) return Error{ErrorCode::kCancelled, "interrupted"};
  if (!line && line.error().code == ErrorCode::kDisconnected)
    return Error{ErrorCode::kDisconnected,
                 fmt::format("the daemon of node '{}' exited before it was ready{}", node, logged_error(log_file))};
  const std::string said = line ? *line : "";
  auto address = parse_address(std::string_view(said).substr(std::min(said.size(), said.rfind(' ') + 1)));
  if (address && address->port != 0) return address;
  return Error{ErrorCode::kDisconnected,
               fmt::format("the daemon of node '{}' did not start within {} s", node, kStartTimeout.count())};
}

}  // namespace

std::string LocalCluster::link_text(std::size_t index) const {
  const Link& link = links_[index];
  std::string shape = fmt::format("{}=rtt:{}ms", cluster_.nodes[static_cast<std::size_t>(link.to)].name, link.rtt.count());
  if (!namespaces_) shape += fmt::format(",bandwidth:{}B/s,back:{}B/s", link.bytes_per_s, link.back_bytes_per_s);
  return shape;
}

// A node that is down gets the present values when it starts.
void LocalCluster::send(std::size_t node, const std::string& line) {
  if (!processes_[node].ended()) (void)!::write(processes_[node].input(), (line + "\n").c_str(), line.size() + 1);
}

Status LocalCluster::apply(const TraceEvent& event, const CancelToken& cancel) {
  if (event.is_link) {
    Link& link = links_[event.index];
    link.rtt = event.rtt.value_or(link.rtt);
    link.back_bytes_per_s *= event.bytes_per_s.value_or(link.bytes_per_s) / link.bytes_per_s;
    link.bytes_per_s = event.bytes_per_s.value_or(link.bytes_per_s);
    send(static_cast<std::size_t>(link.from), link_text(event.index));
    return {};
  }
  Process& process = processes_[event.index];
  if (event.state == NodeState::kUp && process.ended()) {
    TIDELINE_CHECK_OK(start_daemon(event.index, cancel));
  } else if (event.state && !process.ended()) {
    process.signal(event.state == NodeState::kUp ? SIGCONT : event.state == NodeState::kFrozen ? SIGSTOP : SIGKILL);
    if (event.state == NodeState::kDown) (void)process.wait(std::chrono::steady_clock::now() + kEndTimeout);
  }
  loads_[event.index] = event.load.value_or(loads_[event.index]);
  send(event.index, fmt::format("load {}", loads_[event.index]));
  return {};
}

Status LocalCluster::restart(std::size_t node, const CancelToken& cancel) {
  Status started = start_daemon(node, cancel);
  if (!started) processes_[node].end(std::chrono::milliseconds(0));
  reported_[node] = !started;
  return started;
}

Status LocalCluster::start_daemon(std::size_t i, const CancelToken& cancel) {
  const LocalOptions& options = options_;
  const bool is_restart = i < processes_.size();
  const Node& node = cluster_.nodes[i];
  // Resolved here: in the child, /proc/self/exe would be `ip`.
  std::error_code unresolved;
  const std::filesystem::path resolved = std::filesystem::canonical(options.binary, unresolved);
  ProcessOptions process;
  process.pipe_output = true;
  process.pipe_input = options.is_traced;
  // The addresses and commands in these files may use any variable.
  if (options.cameras.empty() && options.sinks.empty()) process.environment = node_environment();
  if (namespaces_) process.words = namespaces_->enter(i);
  const Address own = options.listen.value_or(Address{"127.0.0.1", is_restart ? node.port : std::uint16_t{0}});
  const std::string listen = namespaces_ ? fmt::format("0.0.0.0:{}", kNamespacePort) : to_string(own);
  for (const std::string& word : std::vector<std::string>{
           unresolved ? options.binary : resolved.string(), "node", "--name=" + node.name, "--listen", listen, "--slowdown",
           fmt::format("{}", node.slowdown), "--store", fmt::format("{}/{}", options.store_folder, file_name_of_node(node.name))})
    process.words.push_back(word);
  if (node.chooses_threads != true) process.words.insert(process.words.end(), {"--threads", std::to_string(node.threads)});
  // Without it, --threads means one worker.
  if (node.workers) process.words.insert(process.words.end(), {"--workers", std::to_string(*node.workers)});
  if (!node.device.empty()) process.words.push_back("--device=" + node.device);
  if (node.memory_bytes)
    process.words.insert(process.words.end(),
                         {"--memory", std::to_string(std::max<Bytes>(*node.memory_bytes, limits::kNodeMemoryBytesMin))});
  if (options.connections > 0) process.words.insert(process.words.end(), {"--connections", std::to_string(options.connections)});
  if (!options.cameras.empty()) process.words.insert(process.words.end(), {"--cameras", options.cameras});
  if (!options.sinks.empty()) process.words.insert(process.words.end(), {"--sinks", options.sinks});
  if (!options.trust.empty()) process.words.push_back("--trust=" + options.trust);
  if (node.name == options.dealer) process.words.emplace_back("--dealer");
  if (options.is_traced) process.words.emplace_back("--emulation-input");
  process.words.insert(process.words.end(), options.words.begin(), options.words.end());
  pass_on_log_level(process.words);
  for (std::size_t link = 0; link < links_.size(); ++link)
    if (emulation_ != LinkEmulation::kNone && static_cast<std::size_t>(links_[link].from) == i)
      process.words.push_back("--link=" + link_text(link));
  if (!options.log_folder.empty())
    process.error_file = fmt::format("{}/{}.log", options.log_folder, file_name_of_node(node.name));
  TIDELINE_TRY(Process daemon, Process::start(process));
  if (is_restart) {
    processes_[i] = std::move(daemon);
  } else {
    processes_.push_back(std::move(daemon));
    reported_.push_back(false);
  }
  TIDELINE_TRY(const Address address, wait_until_ready(processes_[i], node.name, process.error_file, cancel));
  if (namespaces_ || is_restart) return {};
  cluster_.nodes[i].host = own.host == "0.0.0.0" ? "127.0.0.1" : own.host == "::" ? "::1" : own.host;
  cluster_.nodes[i].port = address.port;
  return {};
}

Result<std::unique_ptr<LocalCluster>> LocalCluster::start(const Cluster& cluster, const LocalOptions& options,
                                                          const CancelToken& cancel) {
  if (cluster.nodes.size() > limits::kLocalNodesMax)
    return Error{ErrorCode::kInvalidArgument, fmt::format("at most {} nodes on one machine", limits::kLocalNodesMax)};
  for (const Node& node : cluster.nodes)
    if (!is_node_name(node.name))
      return Error{
          ErrorCode::kInvalidArgument,
          fmt::format("node '{}' can be used for planning but cannot be started: its name must be {}", node.name, kNodeNameRule)};
  std::unique_ptr<LocalCluster> local(new LocalCluster());
  local->options_ = options;
  local->cluster_ = cluster;
  local->links_ = cluster.links;
  local->loads_.assign(cluster.nodes.size(), 1);
  for (Link& link : local->cluster_.links) link.host.clear();
  local->emulation_ = options.emulation;
  if (options.emulation == LinkEmulation::kAuto || options.emulation == LinkEmulation::kNamespaces) {
    const Status available = namespaces_available();
    if (!available && options.emulation == LinkEmulation::kNamespaces) return available.error();
    local->emulation_ = available ? LinkEmulation::kNamespaces : LinkEmulation::kTransport;
  }
  TIDELINE_CHECK_OK(make_folders(options.store_folder));
  if (!options.log_folder.empty()) TIDELINE_CHECK_OK(make_folders(options.log_folder));
  if (local->emulation_ == LinkEmulation::kNamespaces) {
    TIDELINE_TRY(local->namespaces_, Namespaces::make(cluster, options.reach_all));
    for (std::size_t j = 0; j < cluster.links.size(); ++j) {
      Link& link = local->cluster_.links[j];
      link.host = local->namespaces_->link_address(j);
      link.port = kNamespacePort;
    }
    for (std::size_t i = 0; i < cluster.nodes.size(); ++i) {
      Node& node = local->cluster_.nodes[i];
      node.port = kNamespacePort;
      node.host = local->namespaces_->node_address(i);
      // Out of this process's reach: where a neighbour finds it.
      for (const Link& link : local->cluster_.links)
        if (node.host.empty() && static_cast<std::size_t>(link.to) == i) node.host = link.host;
      if (node.host.empty()) return Error{ErrorCode::kInvalidArgument, fmt::format("no link leads to node '{}'", node.name)};
    }
  }
  for (std::size_t i = 0; i < cluster.nodes.size(); ++i) TIDELINE_CHECK_OK(local->start_daemon(i, cancel));
  return local;
}

std::vector<std::string> LocalCluster::news() {
  std::vector<std::string> said;
  for (std::size_t i = 0; i < processes_.size(); ++i) {
    const auto end = processes_[i].ended();
    if (!end || reported_[i]) continue;
    reported_[i] = true;
    said.push_back(fmt::format("node '{}' exited: {}", cluster_.nodes[i].name, to_string(*end)));
  }
  return said;
}

LocalCluster::~LocalCluster() {
  for (const Process& process : processes_) {
    process.signal(SIGTERM);
    process.signal(SIGCONT);  // a frozen one must wake up to end
  }
  const SteadyTime until = std::chrono::steady_clock::now() + kEndTimeout;
  for (Process& process : processes_)
    if (!process.wait(until)) process.end(std::chrono::milliseconds(0));
}

}  // namespace tideline
