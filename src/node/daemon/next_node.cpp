#include "node/daemon/next_node.h"

#include <algorithm>
#include <thread>

#include <fmt/format.h>

#include "core/base/error_kinds.h"
#include "core/base/error_reason.h"
#include "core/base/keyed_log_limit.h"
#include "core/base/limits.h"
#include "node/daemon/call_line.h"
#include "node/daemon/core.h"
#include "node/daemon/request.h"

namespace tideline {
namespace {

bool may_lead_to(const std::vector<std::string>& allowed, const Address& address) {
  return allowed.empty() || std::any_of(allowed.begin(), allowed.end(), [&](const std::string& entry) {
           return entry == address.host || entry == to_string(address);
         });
}

}  // namespace

NextNode::NextNode(NodeCore& core, PeerOptions options) : core_(core), options_(std::move(options)) {}
NextNode::~NextNode() = default;

Result<std::shared_ptr<Peer>> NextNode::connected(SteadyTime deadline) {
  const auto unreachable = [&] {
    return with_fix({ErrorCode::kDisconnected,
                     fmt::format("the next node '{}' cannot be reached from '{}'", options_.peer_name, options_.own_name),
                     ErrorReason::kNone, options_.peer_name},
                    "is it running, and not behind NAT or a firewall?");
  };
  std::unique_lock lock(mutex_);
  if (!changed_.wait_until(lock, deadline, [&] { return !connecting_; })) return unreachable();
  if (shut_down_) return unreachable();
  if (peer_ && peer_->still_there()) return peer_;
  connecting_ = true;
  const std::shared_ptr<Peer> lost = std::move(peer_);
  lock.unlock();
  struct Connecting {
    NextNode& node;
    std::shared_ptr<Peer> result;
    ~Connecting() {
      const std::lock_guard guard(node.mutex_);
      node.connecting_ = false;
      node.peer_ = result;
      node.changed_.notify_all();
    }
  } connecting{*this, nullptr};
  auto made = Peer::connect(options_, uncancellable(deadline));
  if (!made) {
    static KeyedLogLimit failures;
    failures.log(options_.peer_name, LogLevel::kInfo,
                 fmt::format("cannot reach next node '{}' at {}: {}", options_.peer_name, to_string(options_.address),
                             made.error().message));
    // These hold no address, and reveal only that a node has answered.
    const Error& error = made.error();
    const bool has_refused = error.reason == ErrorReason::kOtherVersion || error.reason == ErrorReason::kConnectionQuota;
    return has_refused || is_denial(error.code) ? error : unreachable();
  }
  connecting.result = std::move(*made);
  return connecting.result;
}

std::shared_ptr<Peer> NextNode::open_peer() {
  const std::lock_guard lock(mutex_);
  return peer_ && peer_->still_there() ? peer_ : nullptr;
}

Result<std::shared_ptr<CallLine>> NextNode::line(SteadyTime deadline) {
  const std::lock_guard making(line_mutex_);
  {
    const std::lock_guard lock(mutex_);
    if (line_ && !line_->ended()) return line_;
    if (line_) old_lines_.push_back(std::move(line_));
    line_ = nullptr;
  }
  TIDELINE_TRY(const auto peer, connected(deadline));
  TIDELINE_TRY(auto opened, peer->open_line(uncancellable(deadline)));
  auto made = std::make_shared<CallLine>(core_, peer, std::move(opened));
  const std::lock_guard lock(mutex_);
  line_ = made;
  if (shut_down_) made->shut_down();
  return made;
}

Status NextNode::prepare(SteadyTime deadline) {
  TIDELINE_CHECK_OK(line(deadline));
  return {};
}

void NextNode::call(std::unique_ptr<Request> request) {
  auto ready = line(request->deadline);
  if (!ready) return Request::fail(std::move(request), ready.error());
  (*ready)->call(std::move(request));
}

void NextNode::expire(SteadyTime now) {
  std::shared_ptr<CallLine> line;
  std::vector<std::shared_ptr<CallLine>> over;
  {
    const std::lock_guard lock(mutex_);
    line = line_;
    for (auto& old : old_lines_)
      if (old->ended()) over.push_back(std::move(old));
    std::erase(old_lines_, nullptr);
  }
  if (line) line->expire(now);
}

void NextNode::shut_down() {
  const std::lock_guard lock(mutex_);
  shut_down_ = true;
  if (line_) line_->shut_down();
  if (peer_) peer_->shut_down();
}

std::shared_ptr<NextNode> NextNodes::make(NodeCore& core, PeerOptions options) {
  auto owned = std::make_unique<NextNode>(core, std::move(options));
  bool many_buried = false;
  {
    const std::lock_guard lock(state_->mutex);
    ++state_->alive;
    many_buried = state_->buried_count >= limits::kNodeNextPerCallerMax;
  }
  // Each still has descriptors and threads.
  if (many_buried) take_apart();
  // Nothing may throw in here: it links the node into a list.
  const auto bury = [state = state_](NextNode* node) {
    node->shut_down();
    const std::lock_guard lock(state->mutex);
    node->next_buried_ = std::exchange(state->buried, node);
    ++state->buried_count;
  };
  std::shared_ptr<NextNode> made(owned.release(), bury);
  const std::lock_guard lock(state_->mutex);
  std::erase_if(state_->all, [](const auto& weak) { return weak.expired(); });
  state_->all.push_back(made);
  return made;
}

void NextNodes::take_apart() {
  NextNode* buried = nullptr;
  {
    const std::lock_guard lock(state_->mutex);
    buried = std::exchange(state_->buried, nullptr);
    state_->buried_count = 0;
  }
  while (buried != nullptr) {
    const std::unique_ptr<NextNode> node(std::exchange(buried, buried->next_buried_));
    const std::lock_guard lock(state_->mutex);
    --state_->alive;
  }
}

void NextNodes::tick(SteadyTime now) {
  for (const auto& node : alive()) node->expire(now);
  take_apart();
}

std::vector<std::shared_ptr<NextNode>> NextNodes::alive() const {
  std::vector<std::shared_ptr<NextNode>> found;
  const std::lock_guard lock(state_->mutex);
  for (const auto& weak : state_->all)
    if (auto node = weak.lock()) found.push_back(std::move(node));
  return found;
}

void NextNodes::shut_down() {
  for (const auto& node : alive()) node->shut_down();
}

void NextNodes::stop() {
  while (true) {
    {
      const std::lock_guard lock(state_->mutex);
      if (state_->alive == 0) {
        // What remembers a node that is gone keeps its burial, and that this state.
        state_->all.clear();
        return;
      }
    }
    shut_down();
    take_apart();
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
}

Result<std::shared_ptr<NextNode>> NextWays::find(const std::string& name, const std::string& address,
                                                 const std::function<Result<std::shared_ptr<NextNode>>()>& make) {
  const std::string key = name + "@" + address;
  {
    const std::lock_guard lock(mutex_);
    std::erase_if(next_, [](const auto& entry) { return entry.second.expired(); });
    if (const auto found = next_.find(key); found != next_.end())
      if (auto known = found->second.lock()) return known;
    if (next_.size() >= limits::kNodeNextPerCallerMax)
      return Error{ErrorCode::kOverloaded,
                   fmt::format("the stages of this client already lead to {} nodes; uninstall older plans",
                               limits::kNodeNextPerCallerMax)};
    if (next_failed_.size() >= limits::kNodeNextFailuresMax && !next_failed_.contains(key))
      return Error{ErrorCode::kOverloaded, "too many next nodes of this client are unreachable"};
  }
  auto made = make();
  const std::lock_guard lock(mutex_);
  if (!made) {
    next_failed_.insert(key);
    return made;
  }
  next_failed_.erase(key);
  next_[key] = *made;
  return made;
}

std::shared_ptr<NextNode> NextWays::lead_to(const std::string& name) const {
  const std::lock_guard lock(mutex_);
  for (const auto& [key, next] : next_)
    if (auto node = next.lock(); node && node->name() == name) return node;
  return nullptr;
}

Status may_call(const std::vector<std::string>& allow_next, const std::string& name, const std::string& address) {
  TIDELINE_TRY(const Address where, parse_address(address));
  if (may_lead_to(allow_next, where)) return {};
  return Error{ErrorCode::kInvalidArgument, fmt::format("this node may not call '{}' at the address given (--allow-next)", name),
               ErrorReason::kNextNotAllowed};
}

Result<std::shared_ptr<NextNode>> reach_next_node(NodeCore& core, const SessionOrigin& session, NextWays& ways,
                                                  const std::string& name, const std::string& address) {
  if (session.principal.role == trust::Role::kSite)
    return Error{ErrorCode::kPermissionDenied, "a site reaches no other node through its server"};
  if (name == core.options.name || core.callers.has_caller(session.key(), wire::Role::kNode, name))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the stage leads back to '{}', which the request has already passed: routing loop", name)};
  return ways.find(name, address, [&]() -> Result<std::shared_ptr<NextNode>> {
    TIDELINE_CHECK_OK(may_call(core.options.allow_next, name, address));
    TIDELINE_TRY(const Address where, parse_address(address));
    const auto link = core.options.links.find(name);
    auto next = core.next_nodes.make(core, {.transport = link == core.options.links.end() ? &core.onward : link->second,
                                            .address = where,
                                            .session = session.id,
                                            .own_name = core.options.name,
                                            .peer_name = name,
                                            .role = wire::Role::kNode,
                                            .hide_address = true,
                                            .on_behalf_of = session.principal.on_behalf_of()});
    TIDELINE_TRY([[maybe_unused]] const auto peer, next->connected(deadline_in(limits::kTransferTimeout)));
    return next;
  });
}

}  // namespace tideline
