#include "train/server/greeters.h"

#include <fmt/format.h>

#include "core/base/limits.h"
#include "train/protocol/guarded.h"

namespace tideline::train {

// Members of a run use their node's certificate.
Status authorise_role(const trust::Identity* peer, bool is_member) {
  if (peer == nullptr || peer->role == trust::Role::kNode || (!is_member && peer->role == trust::Role::kCaller)) return {};
  return Error{ErrorCode::kPermissionDenied,
               fmt::format("{}; the certificate has role {}",
                           is_member ? "a member of a run needs role node" : "a coordinator needs role caller or node",
                           trust::to_string(peer->role))};
}

Greeters::Greeters(Listener& listener, Greet greet)
    : listener_(listener), greet_(std::move(greet)), acceptor_([this] { accept(); }) {}

Greeters::~Greeters() {
  close();
  acceptor_.join();
  for (Greeter& greeter : greeters_) greeter.thread.join();
}

void Greeters::close() {
  {
    const std::lock_guard lock(mutex_);
    closed_ = true;
    for (const Greeter& greeter : greeters_)
      if (greeter.channel != nullptr) greeter.channel->shutdown();
  }
  listener_.shutdown();
}

void Greeters::accept() {
  while (true) {
    auto connection = listener_.accept(kNoDeadline);
    if (!connection && connection.error().code == ErrorCode::kDisconnected) return;
    if (!connection) continue;
    // Without memory or a thread for it, the connection is closed.
    (void)guarded([&] { begin(std::move(*connection)); });
    const std::lock_guard lock(mutex_);
    if (closed_) return;
  }
}

void Greeters::begin(std::unique_ptr<Connection> connection) {
  auto channel = std::make_unique<Channel>(std::move(connection));
  const std::lock_guard lock(mutex_);
  for (auto it = greeters_.begin(); it != greeters_.end();) {
    if (it->is_done) it->thread.join();
    it = it->is_done ? greeters_.erase(it) : std::next(it);
  }
  if (closed_ || greeters_.size() >= limits::kTrainGreetersMax) return;
  Greeter& greeter = greeters_.emplace_back();
  greeter.channel = std::move(channel);
  if (!guarded([&] { greeter.thread = std::thread([this, &greeter] { run(greeter); }); })) greeters_.pop_back();
}

void Greeters::run(Greeter& greeter) {
  (void)guarded([&] {
    const auto hello = greeter.channel->await_hello(deadline_in(limits::kHandshakeTimeout));
    const Keep keep = hello ? greet_(*greeter.channel, *hello) : nullptr;
    std::unique_lock lock(mutex_);
    auto channel = std::move(greeter.channel);
    lock.unlock();
    if (keep) keep(std::move(channel));
  });
  const std::lock_guard lock(mutex_);
  greeter.channel.reset();
  greeter.is_done = true;
}

}  // namespace tideline::train
