#include "train/server/namespaces.h"

#include <map>

#include <fmt/format.h>

#include "core/base/hash.h"
#include "core/base/units.h"
#include "train/protocol/guarded.h"
#include "train/protocol/members.h"
#include "train/server/greeters.h"
#include "train/server/range_server.h"

namespace tideline::train {
namespace {

class Namespaces {
 public:
  Namespaces(Transport& transport, const NamespaceLimits& allowed) : transport_(transport), allowed_(allowed) {}

  // For a coordinator it returns when the job has ended.
  Greeters::Keep greet(Channel& channel, const wire::Hello& hello) {
    const auto member = worker_of_name(hello.name);
    Status admitted = authorise_role(channel.connection().identity(), member.has_value());
    if (const std::lock_guard lock(mutex_); admitted && member && !groups_.contains(hello.session))
      admitted = Error{ErrorCode::kNotFound, "this parameter server has no such job"};
    const wire::Hello ours{.role = wire::Role::kNode, .name = "parameter-server"};
    if (!channel.welcome(ours, hello, admitted ? nullptr : &admitted.error(), deadline_in(limits::kHandshakeTimeout)))
      return nullptr;
    if (!member) {
      serve_job(channel, hello.session);
      return nullptr;
    }
    return [this, number = *member, session = hello.session](std::unique_ptr<Channel> kept) {
      const std::lock_guard lock(mutex_);
      if (const auto group = groups_.find(session); group != groups_.end()) group->second.server->adopt(number, std::move(kept));
    };
  }

  void expire() {
    const std::lock_guard lock(mutex_);
    const SteadyTime now = std::chrono::steady_clock::now();
    std::erase_if(spaces_, [&](const auto& entry) { return entry.second.jobs == 0 && entry.second.expiry <= now; });
  }

 private:
  using Key = std::pair<std::string, std::string>;  // owner and name
  // What jobs must agree on to share weights.
  struct Layout {
    std::string size_sha256;
    std::uint32_t servers = 0;
    std::uint32_t position = 0;
    bool operator==(const Layout&) const = default;
  };
  struct Space {
    Layout layout;
    std::shared_ptr<SharedRange> shared = nullptr;  // null: exclusive
    std::uint64_t bytes = 0;
    std::size_t jobs = 0;
    SteadyTime expiry = {};
  };
  struct Group {
    Key key;
    std::unique_ptr<RangeServer> server;
  };

  void serve_job(Channel& channel, const wire::SessionId& session) {
    const SteadyTime deadline = deadline_in(limits::kHandshakeTimeout);
    const auto first = channel.receive(deadline);
    if (!first) return;
    const std::uint64_t id = first->header.request_id;
    const auto server = join(channel, *first, session, deadline);
    if (!server) {
      if (channel.send(id, wire::to_message(server.error(), "parameter-server"), deadline)) channel.connection().finish(deadline);
      return;
    }
    (void)guarded([&] {
      if (!send_train(channel, id, TrainServed{.age = (*server)->shared_steps()}, {}, deadline)) return;
      while (true) {
        const auto frame = channel.receive(kNoDeadline);
        if (!frame || frame->header.type == wire::FrameType::kGoodbye || !(*server)->answer(channel, *frame)) return;
      }
    });
    leave(session);
  }

  // The result is valid until leave().
  Result<RangeServer*> join(Channel& channel, const Frame& frame, const wire::SessionId& session, SteadyTime deadline) {
    TIDELINE_TRY(const TrainServe serve, decode_train<TrainServe>(frame));
    std::string size(static_cast<std::size_t>(frame.header.payload_bytes), '\0');
    const std::span<std::byte> piece = std::as_writable_bytes(std::span(size));
    if (!piece.empty()) TIDELINE_CHECK_OK(channel.receive_payload(frame, {&piece, 1}, deadline));
    TIDELINE_TRY(auto server, RangeServer::make(transport_, session, serve, piece));
    const ServerSettings& settings = server->settings();
    if (settings.name_space.empty())
      return Error{ErrorCode::kInvalidArgument, "a job on a long-running parameter server needs a `namespace`"};
    const trust::Identity* const owner = channel.connection().identity();
    const Key key{owner == nullptr ? std::string() : owner->name, settings.name_space};
    Space wanted{.layout = {sha256(size).hex(), serve.ranges, serve.member - serve.workers}};
    if (settings.is_shared) {
      wanted.shared = std::make_shared<SharedRange>();
      wanted.bytes = server->weight_bytes();
    }

    expire();
    const std::lock_guard lock(mutex_);
    if (groups_.contains(session)) return Error{ErrorCode::kInvalidArgument, "the job lists this server twice"};
    const auto found = spaces_.find(key);
    const bool is_new = found == spaces_.end();
    if (!is_new) TIDELINE_CHECK_OK(check_sharing(key.second, found->second, wanted));
    TIDELINE_CHECK_OK(check_room(is_new, server->reserved_bytes() + (is_new ? wanted.bytes : 0)));
    Space& space = spaces_.try_emplace(key, std::move(wanted)).first->second;
    if (space.shared != nullptr) server->share(space.shared);
    const Group& group = groups_[session] = {key, std::move(server)};
    ++space.jobs;
    return group.server.get();
  }

  static Status check_sharing(const std::string& name, const Space& held, const Space& wanted) {
    if (held.shared == nullptr || wanted.shared == nullptr)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("namespace '{}' is in use; choose another, or set `shared: true` in all of its jobs", name)};
    if (held.layout != wanted.layout)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("namespace '{}' has another model, or another list or order of servers", name)};
    return {};
  }

  // REQUIRES: the lock is held.
  Status check_room(bool is_new, std::uint64_t bytes) const {
    if (groups_.size() >= allowed_.jobs || (is_new && spaces_.size() >= allowed_.jobs))
      return Error{ErrorCode::kOverloaded,
                   fmt::format("the server is at its limit of {} jobs or namespaces (--max-jobs)", allowed_.jobs)};
    std::uint64_t left = allowed_.memory_bytes;
    for (const auto& [key, space] : spaces_) left -= space.bytes;
    for (const auto& [session, group] : groups_) left -= group.server->reserved_bytes();
    if (bytes <= left) return {};
    return Error{ErrorCode::kOverloaded,
                 fmt::format("the job needs {}, and the server has {} left (--memory)", format_bytes(bytes), format_bytes(left))};
  }

  void leave(const wire::SessionId& session) {
    Group group;  // destroyed without the lock: it waits for its members' threads
    const std::lock_guard lock(mutex_);
    group = std::move(groups_.extract(session).mapped());
    Space& space = spaces_.at(group.key);
    --space.jobs;
    if (group.server->has_updated_shared()) space.expiry = deadline_in(allowed_.keep);
  }

  Transport& transport_;
  const NamespaceLimits allowed_;
  std::mutex mutex_;
  std::map<Key, Space> spaces_;
  std::map<wire::SessionId, Group> groups_;
};

}  // namespace

void serve_namespaces(Transport& transport, Listener& listener, const NamespaceLimits& allowed, const CancelToken& cancel) {
  Namespaces namespaces(transport, allowed);
  Greeters greeters(listener, [&](Channel& channel, const wire::Hello& hello) { return namespaces.greet(channel, hello); });
  while (!cancel.wait_for(std::chrono::seconds(1))) namespaces.expire();
  greeters.close();
}

}  // namespace tideline::train
