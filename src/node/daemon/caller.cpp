#include "node/daemon/caller.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/limits.h"

namespace tideline {

void Caller::join(Channel& channel, wire::ConnectionKind kind) {
  const std::lock_guard lock(mutex_);
  if (kind == wire::ConnectionKind::kControl && controls_ == 0) control_ended_ = CancelToken();
  if (kind == wire::ConnectionKind::kData)
    data_.insert(&channel);
  else
    ++controls_;
}

void Caller::leave(Channel& channel, wire::ConnectionKind kind) {
  std::map<StageKey, std::shared_ptr<Stage>> gone;
  std::map<std::string, std::shared_ptr<NextNode>> kept;
  bool last_control = false;
  const CancelToken ended = control_ended();
  {
    const std::lock_guard lock(mutex_);
    if (kind == wire::ConnectionKind::kData) {
      data_.erase(&channel);
    } else if (--controls_ == 0) {
      last_control = true;
      beats_.store(false, std::memory_order_relaxed);
      for (Channel* data : data_) data->shutdown();
    }
    if (data_.empty() && controls_ == 0) {
      gone.swap(stages_);
      kept.swap(kept_);
    }
  }
  if (!last_control) return;
  ended.cancel();
  cancel_all();
}

bool Caller::has_requests() const {
  const std::lock_guard lock(mutex_);
  return !running_.empty();
}

CancelToken Caller::control_ended() const {
  const std::lock_guard lock(mutex_);
  return control_ended_;
}

std::size_t Caller::connections() const {
  const std::lock_guard lock(mutex_);
  return data_.size() + controls_;
}

std::uint64_t Caller::arrivals() const {
  const std::lock_guard lock(mutex_);
  std::uint64_t sum = 0;
  for (Channel* channel : data_)
    sum += channel->connection().counters().received_bytes + channel->connection().path_state().data_packets_in;
  return sum;
}

Result<CancelToken> Caller::begin(const void* connection, std::uint64_t id) {
  const std::lock_guard lock(mutex_);
  if (!early_cancels_.empty()) {
    const SteadyTime now = std::chrono::steady_clock::now();
    while (!early_cancels_.empty() && early_cancels_.front().until < now) early_cancels_.pop_front();
  }
  const auto early = std::find_if(early_cancels_.begin(), early_cancels_.end(), [&](const auto& e) { return e.id == id; });
  if (early != early_cancels_.end()) {
    early_cancels_.erase(early);
    return Error{ErrorCode::kCancelled, "the client cancelled the request before it arrived"};
  }
  if (running_.size() >= limits::kNodeRequestsPerCallerMax)
    return Error{ErrorCode::kOverloaded,
                 fmt::format("this client has reached the limit of {} requests in flight", running_.size())};
  if (find_running(connection, id) != running_.end())
    return Error{ErrorCode::kInvalidArgument, fmt::format("request {} of this connection is still in flight", id)};
  return running_.emplace_back(Running{connection, id, CancelToken()}).token;
}

std::vector<Caller::Running>::iterator Caller::find_running(const void* connection, std::uint64_t id) {
  return std::find_if(running_.begin(), running_.end(),
                      [&](const Running& request) { return request.id == id && request.connection == connection; });
}

void Caller::end(const void* connection, std::uint64_t id) {
  const std::lock_guard lock(mutex_);
  const auto found = find_running(connection, id);
  if (found == running_.end()) return;
  std::swap(*found, running_.back());
  running_.pop_back();
}

void Caller::cancel(std::uint64_t id) {
  std::vector<CancelToken> tokens;
  {
    const std::lock_guard lock(mutex_);
    for (const Running& request : running_)
      if (request.id == id) tokens.push_back(request.token);
    if (tokens.empty()) {
      early_cancels_.push_back({id, deadline_in(limits::kNodeEarlyCancelKept)});
      if (early_cancels_.size() > limits::kNodeEarlyCancelsMax) early_cancels_.pop_front();
    }
  }
  for (const CancelToken& token : tokens) token.cancel();
}

void Caller::cancel_all(const void* connection) {
  std::vector<CancelToken> tokens;
  {
    const std::lock_guard lock(mutex_);
    for (const Running& request : running_)
      if (connection == nullptr || request.connection == connection) tokens.push_back(request.token);
  }
  for (const CancelToken& token : tokens) token.cancel();
}

std::shared_ptr<Stage> Caller::stage(const StageKey& key) const {
  const std::lock_guard lock(mutex_);
  const auto found = stages_.find(key);
  return found == stages_.end() ? nullptr : found->second;
}

Status Caller::install(std::uint64_t epoch, const std::map<std::uint32_t, std::shared_ptr<Stage>>& stages) {
  // What is replaced goes after the lock: it may close connections.
  std::vector<std::shared_ptr<Stage>> before;
  const std::lock_guard lock(mutex_);
  std::size_t fresh = 0;
  for (const auto& [id, stage] : stages) fresh += stages_.contains({epoch, id}) ? 0 : 1;
  if (stages_.size() + fresh > limits::kNodeStagesPerCallerMax)
    return Error{ErrorCode::kOverloaded, fmt::format("{} stages are installed already; uninstall older plans", stages_.size())};
  for (const auto& [id, stage] : stages) before.push_back(std::exchange(stages_[{epoch, id}], stage));
  return {};
}

std::size_t Caller::uninstall(std::uint64_t epoch) {
  std::vector<std::shared_ptr<Stage>> gone;
  const std::lock_guard lock(mutex_);
  std::erase_if(stages_, [&](auto& entry) {
    if (entry.first.first > epoch) return false;
    gone.push_back(std::move(entry.second));
    return true;
  });
  return gone.size();
}

void Caller::keep(std::shared_ptr<NextNode> next) {
  std::shared_ptr<NextNode> before;
  const std::lock_guard lock(mutex_);
  before = std::exchange(kept_[next->name()], std::move(next));
}

Result<std::shared_ptr<Caller>> Callers::join(const wire::Hello& hello, const Principal& principal) {
  const SessionOrigin origin{hello.session, principal};
  const wire::SessionId session = origin.key();
  if (hello.role == wire::Role::kNode)
    for (const auto& other : of_session(session))
      if (other->ways()->lead_to(hello.name))
        return Error{ErrorCode::kInvalidArgument,
                     fmt::format("the route of this session leads to '{}' and back to this node: routing loop", hello.name)};
  const std::lock_guard lock(mutex_);
  std::weak_ptr<Caller>& known = callers_[{session, hello.role, hello.name}];
  auto caller = known.lock();
  if (!caller) known = caller = std::make_shared<Caller>(origin, hello.role, hello.name);
  return caller;
}

std::vector<std::shared_ptr<Caller>> Callers::of_session(const wire::SessionId& session) {
  std::vector<std::shared_ptr<Caller>> found;
  const std::lock_guard lock(mutex_);
  for (auto it = callers_.lower_bound({session, wire::Role{}, ""}); it != callers_.end() && std::get<0>(it->first) == session;
       ++it)
    if (auto caller = it->second.lock()) found.push_back(std::move(caller));
  return found;
}

std::shared_ptr<Stage> Callers::find_stage(const Caller& caller, const Caller::StageKey& key) {
  if (auto own = caller.stage(key)) return own;
  for (const auto& other : of_session(caller.session()))
    if (auto stage = other->stage(key)) return stage;
  return nullptr;
}

std::shared_ptr<Peer> Callers::next_peer(const wire::SessionId& session, const std::string& name) {
  for (const auto& caller : of_session(session))
    if (const auto next = caller->ways()->lead_to(name)) return next->open_peer();
  return nullptr;
}

bool Callers::has_caller(const wire::SessionId& session, wire::Role role, const std::string& name) {
  for (const auto& caller : of_session(session))
    if (caller->role() == role && caller->name() == name) return true;
  return false;
}

void Callers::cancel_all() {
  std::vector<std::shared_ptr<Caller>> all;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [key, weak] : callers_)
      if (auto caller = weak.lock()) all.push_back(std::move(caller));
  }
  for (const auto& caller : all) caller->cancel_all();
}

std::vector<wire::SessionId> Callers::sweep() {
  const std::lock_guard lock(mutex_);
  std::set<wire::SessionId> gone;
  std::erase_if(callers_, [&](const auto& entry) {
    if (!entry.second.expired()) return false;
    gone.insert(std::get<0>(entry.first));
    return true;
  });
  for (const auto& [key, caller] : callers_) gone.erase(std::get<0>(key));
  return {gone.begin(), gone.end()};
}

}  // namespace tideline
