// IdleSockets: one thread that waits on the sockets of all idle connections, so that those need no thread. Thread-safe.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <thread>

#include "core/base/mutex.h"
#include "core/base/result.h"
#include "core/platform/descriptor.h"

namespace tideline {

// A connection's threads end after so long without work. Starting one takes some tens of microseconds.
inline constexpr std::chrono::milliseconds kThreadIdleTime{500};

class IdleSockets {
 public:
  static Result<std::unique_ptr<IdleSockets>> start();
  ~IdleSockets() { stop(); }
  IdleSockets(const IdleSockets&) = delete;
  IdleSockets& operator=(const IdleSockets&) = delete;

  // Calls `on_ready` once, when the socket has input or has ended. It must stay open until then, or until remove() or stop().
  // False if it cannot be watched.
  bool add(int socket, std::function<void()> on_ready);
  // A callback that has begun may still be running.
  void remove(int socket);
  // No callback runs after it. From one thread.
  void stop();

 private:
  IdleSockets();
  bool watch(int descriptor) const;
  void run();

  const Descriptor epoll_, stop_;
  Mutex mutex_;
  std::map<int, std::function<void()>> callbacks_ TIDELINE_GUARDED_BY(mutex_);
  std::thread thread_;
};

}  // namespace tideline
