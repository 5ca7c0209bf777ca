#include "train/hire/hire.h"

#include <algorithm>
#include <atomic>
#include <thread>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/refusals.h"
#include "core/platform/own_address.h"
#include "train/protocol/guarded.h"
#include "train/protocol/members.h"
#include "train/run/arrivals.h"

namespace tideline::train {
namespace {

// What a node takes beyond the start of its workers until its answer is here.
constexpr std::chrono::seconds kHireGrace{10};

Error of_node(const Node& node, const Error& error) {
  if (is_other_version(error)) return error;  // which names the node already
  return with_context(with_node(error, node.name),
                      fmt::format("node '{}' at {}", node.name, to_string(Address{node.host, node.port})));
}

Result<std::unique_ptr<Channel>> call_node(Transport& transport, const Node& node, const wire::SessionId& session,
                                           const CancelToken& cancel) {
  TIDELINE_TRY(auto connection, connect_member(transport, {{node.host, node.port}, node.name}, kNoDeadline, &cancel));
  auto channel = std::make_unique<Channel>(std::move(connection));
  const wire::Hello hello{.kind = wire::ConnectionKind::kData, .session = session, .name = "coordinator"};
  TIDELINE_TRY(const wire::Hello theirs, channel->greet(hello, deadline_in(limits::kHandshakeTimeout)));
  if (theirs.name != node.name)
    return with_fix({ErrorCode::kNotFound, fmt::format("found node '{}' there", theirs.name), ErrorReason::kWrongAddress},
                    "check the addresses in the cluster file");
  return channel;
}

// `count` members from number `first`, one on each of these nodes, or in equal parts on all.
Result<std::vector<NodeShare>> share(const Cluster& cluster, const std::vector<std::string>& nodes, std::size_t count,
                                     std::uint32_t first) {
  std::vector<NodeShare> shares;
  for (const std::string& name : nodes) {
    const std::size_t node = node_index(cluster, name);
    if (node == cluster.nodes.size())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("the job has a worker on node '{}', and the cluster file has no such node", name)};
    shares.push_back({node, first++, 1});
  }
  if (!nodes.empty()) return shares;
  const std::size_t n = cluster.nodes.size();
  for (std::size_t node = 0; node < n; ++node) {
    const std::size_t begin = count * node / n, end = count * (node + 1) / n;
    if (end - begin > limits::kNodeWorkersMax)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("{} workers over {} nodes are more than {} on each", count, n, limits::kNodeWorkersMax)};
    if (end > begin) shares.push_back({node, first + static_cast<std::uint32_t>(begin), static_cast<std::uint32_t>(end - begin)});
  }
  return shares;
}

// Members call each other at their nodes' addresses, and a loopback address leads each caller to its own machine.
Status check_callable(const Cluster& cluster, const std::vector<NodeShare>& callers, const std::vector<NodeShare>& called) {
  const auto local = std::ranges::find_if(called, [&](const NodeShare& each) {
    return is_loopback({cluster.nodes[each.node].host, cluster.nodes[each.node].port});
  });
  const auto remote =
      std::ranges::find_if(callers, [&](const NodeShare& each) { return !is_own_host(cluster.nodes[each.node].host); });
  if (local == called.end() || remote == callers.end()) return {};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("this job connects node '{0}' to node '{1}', whose address {2} works only on its own machine; "
                           "give '{1}' an address that '{0}' reaches. If it is behind NAT, use `exchange: parameter-server` and "
                           "run no parameter server on it",
                           cluster.nodes[remote->node].name, cluster.nodes[local->node].name, cluster.nodes[local->node].host)};
}

}  // namespace

Result<std::vector<NodeShare>> share_workers(const Cluster& cluster, const Job& job) {
  return share(cluster, job.nodes, job.workers, 0);
}
Result<std::vector<NodeShare>> share_servers(const Cluster& cluster, const Job& job) {
  if (!job.servers.name_space.empty()) return std::vector<NodeShare>();
  return share(cluster, job.servers.nodes, job.servers.count, static_cast<std::uint32_t>(job.workers));
}

// Asks a node for its share; its answer comes on the channel.
static Result<std::unique_ptr<Channel>> ask_for(Transport& transport, const Node& node, const NodeShare& share,
                                                const std::string& data, const CancelToken& cancel) {
  TIDELINE_TRY(auto channel, call_node(transport, node, wire::random_session_id(), cancel));
  TIDELINE_CHECK_OK(channel->send(1, wire::HireWorkers{share.first, share.count, data}, deadline_in(limits::kHandshakeTimeout)));
  return channel;
}

static Result<std::vector<Address>> await_members(Channel& channel, const Node& node, const NodeShare& share,
                                                  SteadyTime deadline) {
  auto frame = channel.receive(deadline);
  // A node opens each data connection with credit for requests, of which none will come.
  if (frame && frame->header.type == wire::FrameType::kCredit) frame = channel.receive(deadline);
  if (!frame) return of_node(node, frame.error());
  const auto answer = decode<wire::WorkersHired>(*frame);
  if (!answer) return answer.error();  // which names the node already
  if (answer->ports.size() != share.count)
    return of_node(node, {ErrorCode::kCorrupt, "it started a different number of workers than requested"});
  std::vector<Address> addresses;
  for (const std::uint16_t port : answer->ports) addresses.push_back({node.host, port});
  return addresses;
}

struct Hired::Home {
  Node node;
  NodeShare share;
  std::size_t at = 0;  // of its first member among all
  std::unique_ptr<Channel> channel;
  // How often each member was asked for, and when the last time was.
  std::vector<std::size_t> asked = std::vector<std::size_t>(share.count, 0);
  SteadyTime asked_at{};

  // New members for those that are gone. The thread's own until `is_done`.
  std::thread thread;
  std::atomic<bool> is_done = false;
  CancelToken cancel;
  std::unique_ptr<Channel> new_channel;
  std::vector<Address> new_addresses;
  Status outcome;

  ~Home() { stop(); }
  void stop() {
    cancel.cancel();
    if (thread.joinable()) thread.join();
  }
  // Called again and again in vain, though the daemon lives: their process has ended.
  bool are_all_gone() const {
    constexpr std::size_t kInVain = 3;
    return std::all_of(asked.begin(), asked.end(), [](std::size_t times) { return times > kInVain; });
  }
};

Hired::Hired(Transport& transport, std::string data) : transport_(transport), data_(std::move(data)) {}
Hired::~Hired() = default;

Result<Address> Hired::find_again(std::uint32_t member) {
  // After this the count of calls in vain begins anew: whoever was lost had come back.
  constexpr std::chrono::seconds kForgotten{60};
  const auto found = std::find_if(homes_.begin(), homes_.end(),
                                  [&](const auto& home) { return member >= home->at && member < home->at + home->share.count; });
  if (found == homes_.end()) return Error{ErrorCode::kNotFound, "there is no such member"};
  Home& home = **found;
  const auto now = std::chrono::steady_clock::now();
  if (now - home.asked_at > kForgotten) std::fill(home.asked.begin(), home.asked.end(), 0);
  home.asked_at = now;
  ++home.asked[member - home.at];
  if (home.thread.joinable()) {
    if (!home.is_done) return Error{ErrorCode::kNotFound, "requesting new workers from its node"};
    home.thread.join();
    if (home.new_channel != nullptr) {
      home.channel = std::move(home.new_channel);
      std::copy(home.new_addresses.begin(), home.new_addresses.end(), addresses_.begin() + static_cast<std::ptrdiff_t>(home.at));
      std::fill(home.asked.begin(), home.asked.end(), 0);
      return addresses_[member];
    }
    if (!home.outcome && is_other_version(home.outcome.error())) return home.outcome.error();
  }
  if (addresses_[member].port != 0 && home.channel != nullptr && !home.channel->connection().ended() && !home.are_all_gone())
    return addresses_[member];
  // The end of this connection ends those that the daemon still has.
  home.channel.reset();
  home.is_done = false;
  const auto begin_anew = [this, &home] {
    const auto hire = [&]() -> Status {
      TIDELINE_TRY(auto channel, ask_for(transport_, home.node, home.share, data_, home.cancel));
      const auto watch = home.cancel.watch([asked = channel.get()] { asked->shutdown(); });
      TIDELINE_TRY(home.new_addresses,
                   await_members(*channel, home.node, home.share, deadline_in(limits::kTrainWorkerStart + kHireGrace)));
      home.new_channel = std::move(channel);
      return {};
    };
    // What stands against it is tried again when the member is asked for the next time.
    (void)guarded([&] { home.outcome = hire(); });
    home.is_done = true;
  };
  (void)guarded([&] { home.thread = std::thread(begin_anew); });
  return Error{ErrorCode::kNotFound, "requesting new workers from its node"};
}

Result<std::unique_ptr<Hired>> Hired::hire(Transport& transport, const Cluster& cluster, const std::vector<NodeShare>& shares,
                                           const Job& job, std::size_t spare, const CancelToken& cancel) {
  std::unique_ptr<Hired> hired(new Hired(transport, job.train_data));
  const auto do_without = [&](const Home& home, const Error& error) -> Status {
    if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
    for (std::size_t i = 0; i < home.share.count; ++i) hired->absent_.emplace(home.at + i, error);
    if (hired->absent_.size() <= spare) return {};
    return spare == 0 ? error
                      : with_context(error, fmt::format("{} of {} workers are absent", hired->absent_.size(), job.workers));
  };
  std::size_t at = 0;
  for (const NodeShare& share : shares) {
    const Node& node = cluster.nodes[share.node];
    auto channel = ask_for(transport, node, share, job.train_data, cancel);
    auto home = std::make_unique<Home>();
    home->node = node;
    home->share = share;
    home->at = at;
    if (channel) home->channel = std::move(*channel);
    if (!channel) TIDELINE_CHECK_OK(do_without(*home, of_node(node, channel.error())));
    hired->addresses_.insert(hired->addresses_.end(), share.count, {node.host, 0});
    hired->nodes_.insert(hired->nodes_.end(), share.count, node.name);
    home->asked.assign(share.count, 0);
    at += share.count;
    hired->homes_.push_back(std::move(home));
  }
  const auto watch = cancel.watch([&homes = hired->homes_] {
    for (const auto& home : homes)
      if (home->channel != nullptr) home->channel->shutdown();
  });
  const SteadyTime deadline = deadline_in(limits::kTrainWorkerStart + kHireGrace);
  for (const auto& home : hired->homes_) {
    if (home->channel == nullptr) continue;
    const auto addresses = await_members(*home->channel, home->node, home->share, deadline);
    if (!addresses) {
      TIDELINE_CHECK_OK(do_without(*home, addresses.error()));
      home->channel->shutdown();
      continue;
    }
    std::ranges::copy(*addresses, &hired->addresses_[home->at]);
    const NodeShare& share = home->share;
    const bool is_server = share.first >= job.workers;
    const std::size_t first = share.first - (is_server ? job.workers : 0), last = first + share.count - 1;
    const std::string_view what = is_server ? "server" : "worker";
    hired->places_.push_back(first == last ? fmt::format("{} {} on {}", what, last, home->node.name)
                                           : fmt::format("{}s {} to {} on {}", what, first, last, home->node.name));
  }
  return hired;
}

Result<std::unique_ptr<Hired>> hire_workers(Transport& transport, const Cluster& cluster, const Job& job,
                                            const CancelToken& cancel) {
  TIDELINE_TRY(const std::vector<NodeShare> shares, share_workers(cluster, job));
  TIDELINE_TRY(const std::vector<NodeShare> servers, share_servers(cluster, job));
  TIDELINE_CHECK_OK(check_callable(cluster, shares, servers));
  if (job.exchange != Exchange::kParameterServer) TIDELINE_CHECK_OK(check_callable(cluster, shares, shares));
  return Hired::hire(transport, cluster, shares, job, job.workers - quorum_of(job.deadlines.quorum, job.workers), cancel);
}
Result<std::unique_ptr<Hired>> hire_servers(Transport& transport, const Cluster& cluster, const Job& job,
                                            const CancelToken& cancel) {
  TIDELINE_TRY(const std::vector<NodeShare> shares, share_servers(cluster, job));
  return Hired::hire(transport, cluster, shares, job, 0, cancel);
}

}  // namespace tideline::train
