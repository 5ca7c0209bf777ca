// How the raw echoes wait: by the rule of net/transport/tcp/connection.cpp, so that neither side saves a wake-up that the
// other pays for.
#pragma once

#include <cerrno>
#include <chrono>
#include <cstddef>

#include <sched.h>
#include <sys/socket.h>

namespace tideline {

// Requests in a row for each side of a comparison. With one, a side would always run while the other's server still polls.
inline constexpr int kEchoTurn = 20;

class PollingReader {
 public:
  // Does not own `socket`, which must be a blocking one.
  explicit PollingReader(int socket) : socket_(socket) {}

  // As recv(). Polls before it sleeps, unless the last wait was long.
  ssize_t receive_some(void* at, std::size_t size, int flags = 0) {
    const auto begin = Clock::now();
    for (unsigned attempt = 1; last_wait_ <= kShortWaitMax; ++attempt) {
      const ssize_t count = ::recv(socket_, at, size, MSG_DONTWAIT);
      if (count >= 0 || errno != EAGAIN) return count;
      if (attempt % 4 != 0) continue;
      if (Clock::now() - begin >= kPollTime) break;
      ::sched_yield();
    }
    const ssize_t count = ::recv(socket_, at, size, flags);
    last_wait_ = Clock::now() - begin;
    return count;
  }

  // Exactly `size` bytes; false if the connection ends first.
  bool receive(void* at, std::size_t size) {
    for (std::size_t done = 0; done < size;) {
      const ssize_t count = receive_some(static_cast<std::byte*>(at) + done, size - done, done == 0 ? 0 : MSG_WAITALL);
      if (count <= 0) return false;
      done += static_cast<std::size_t>(count);
    }
    return true;
  }

 private:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::microseconds kPollTime{50};
  static constexpr std::chrono::microseconds kShortWaitMax{200};

  int socket_;
  Clock::duration last_wait_{};
};

}  // namespace tideline
