#include "net/transport/idle_sockets.h"

#include <utility>

#include <sys/epoll.h>
#include <sys/eventfd.h>

#include "core/base/error_reason.h"
#include "core/base/guard.h"
#include "core/platform/open_files.h"

namespace tideline {

IdleSockets::IdleSockets() : epoll_(::epoll_create1(EPOLL_CLOEXEC)), stop_(::eventfd(0, EFD_CLOEXEC)) {}

Result<std::unique_ptr<IdleSockets>> IdleSockets::start() {
  std::unique_ptr<IdleSockets> sockets(new IdleSockets());
  if (!sockets->watch(sockets->stop_.get()))
    return Error{ErrorCode::kOverloaded, "cannot watch idle connections: " + open_file_limit_text(), ErrorReason::kOpenFileLimit};
  sockets->thread_ = std::thread([raw = sockets.get()] { raw->run(); });
  return sockets;
}

bool IdleSockets::watch(int descriptor) const {
  epoll_event event{.events = EPOLLIN, .data = {.fd = descriptor}};
  return ::epoll_ctl(epoll_.get(), EPOLL_CTL_ADD, descriptor, &event) == 0;
}

bool IdleSockets::add(int socket, std::function<void()> on_ready) {
  const MutexLock lock(mutex_);
  try {
    callbacks_[socket] = std::move(on_ready);
  } catch (const std::bad_alloc&) {
    return false;
  }
  if (watch(socket)) return true;
  callbacks_.erase(socket);
  return false;
}

void IdleSockets::remove(int socket) {
  const MutexLock lock(mutex_);
  if (callbacks_.erase(socket) > 0) ::epoll_ctl(epoll_.get(), EPOLL_CTL_DEL, socket, nullptr);
}

void IdleSockets::stop() {
  if (!thread_.joinable()) return;
  ::eventfd_write(stop_.get(), 1);
  thread_.join();
}

void IdleSockets::run() {
  while (true) {
    epoll_event event{};
    if (::epoll_wait(epoll_.get(), &event, 1, -1) != 1) continue;
    const int socket = event.data.fd;
    if (socket == stop_.get()) return;
    MutexLock lock(mutex_);
    const auto ready = callbacks_.extract(socket);
    // One that was removed meanwhile may be closed already.
    if (ready) ::epoll_ctl(epoll_.get(), EPOLL_CTL_DEL, socket, nullptr);
    lock.unlock();
    if (ready) guarded("resuming a connection", ready.mapped());
  }
}

}  // namespace tideline
