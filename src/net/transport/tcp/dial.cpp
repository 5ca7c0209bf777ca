#include "net/transport/tcp/dial.h"

#include <netdb.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <optional>
#include <utility>

#include "core/base/error_reason.h"
#include "core/platform/open_files.h"
#include "net/transport/tcp/socket.h"

namespace tideline::tcp {
namespace {

using Clock = std::chrono::steady_clock;

// How long a connect takes to notice that it has been cancelled.
constexpr std::chrono::milliseconds kCancelTick{50};

struct Attempt {
  const SocketAddress* address;
  Descriptor socket;         // while it tries
  std::optional<int> error;  // an errno, when it has failed
};

// 0 when it is connected or may become so.
int begin(Attempt& attempt) {
  SocketAddress to = *attempt.address;
  attempt.socket.reset(::socket(to.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (!attempt.socket) return errno;
  if (is_reserved_descriptor(attempt.socket.get())) return EMFILE;
  return ::connect(attempt.socket.get(), to.get(), to.size) == 0 || errno == EINPROGRESS || errno == EINTR ? 0 : errno;
}

void fail(Attempt& attempt, int number) {
  attempt.error = number;
  attempt.socket.reset();
}

// Waits until one of them has something to say, and gives that one's place.
std::optional<std::size_t> wait(const std::vector<Attempt>& attempts, SteadyTime until) {
  std::vector<pollfd> sockets;
  for (const Attempt& attempt : attempts) sockets.push_back({attempt.socket.get(), POLLOUT, 0});  // below 0: ignored
  if (::poll(sockets.data(), sockets.size(), poll_timeout(until)) <= 0) return std::nullopt;
  const auto ready = std::find_if(sockets.begin(), sockets.end(), [](const pollfd& each) { return each.revents != 0; });
  return static_cast<std::size_t>(ready - sockets.begin());
}

Error failure(const std::vector<Attempt>& attempts, const Address& host, std::optional<Error> reason) {
  const std::string what = "connecting to " + to_string(host);
  if (attempts.empty())
    return reason.value_or(Error{ErrorCode::kNotFound, to_string(host) + " has no address", ErrorReason::kWrongAddress});
  if (!reason) reason = error_of(*attempts.front().error, what);
  if (attempts.size() == 1 || attempts.front().error == EMFILE) return *reason;
  std::string text;
  for (const Attempt& attempt : attempts)
    text += (&attempt == &attempts.front() ? "" : "; ") + to_string(numeric(*attempt.address)) + ": " +
            (attempt.error ? std::strerror(*attempt.error) : "no response");
  return with_context({reason->code, std::move(text), reason->reason}, what);
}

}  // namespace

Address numeric(const SocketAddress& address) {
  char host[NI_MAXHOST] = "";
  char port[NI_MAXSERV] = "0";
  SocketAddress copy = address;
  ::getnameinfo(copy.get(), copy.size, host, sizeof(host), port, sizeof(port), NI_NUMERICHOST | NI_NUMERICSERV);
  return {host, static_cast<std::uint16_t>(std::strtoul(port, nullptr, 10))};
}

std::vector<SocketAddress> by_turns(std::vector<SocketAddress> addresses) {
  std::vector<SocketAddress> first, others, mixed;
  for (const SocketAddress& each : addresses)
    (each.storage.ss_family == addresses.front().storage.ss_family ? first : others).push_back(each);
  for (std::size_t i = 0; i < std::max(first.size(), others.size()); ++i) {
    if (i < first.size()) mixed.push_back(first[i]);
    if (i < others.size()) mixed.push_back(others[i]);
  }
  return mixed;
}

Result<Descriptor> dial(const std::vector<SocketAddress>& addresses, const Address& host, SteadyTime deadline,
                        const CancelToken* cancel) {
  const std::string what = "connecting to " + to_string(host);
  std::vector<Attempt> attempts;
  SteadyTime next_at = Clock::now();
  while (true) {
    const SteadyTime now = Clock::now();
    const bool any_tries = std::any_of(attempts.begin(), attempts.end(), [](const Attempt& each) { return !each.error; });
    if (cancel != nullptr && cancel->cancelled()) return with_context({ErrorCode::kCancelled, "interrupted"}, what);
    const bool has_next = attempts.size() < addresses.size();
    if (has_next && (!any_tries || now >= next_at)) {
      Attempt& attempt = attempts.emplace_back(Attempt{&addresses[attempts.size()], {}, {}});
      if (const int number = begin(attempt); number != 0) fail(attempt, number);
      next_at = now + kNextAddressAfter;
      continue;
    }
    if (!any_tries) return failure(attempts, host, std::nullopt);
    if (now >= deadline)
      return failure(attempts, host, with_context({ErrorCode::kDeadlineExceeded, "no response before the deadline"}, what));
    SteadyTime until = has_next ? std::min(deadline, next_at) : deadline;
    if (cancel != nullptr) until = std::min(until, now + kCancelTick);
    const auto ready = wait(attempts, until);
    if (!ready) continue;
    Attempt& attempt = attempts[*ready];
    int number = 0;
    socklen_t size = sizeof(number);
    if (::getsockopt(attempt.socket.get(), SOL_SOCKET, SO_ERROR, &number, &size) != 0) number = errno;
    if (number == 0) return std::move(attempt.socket);
    fail(attempt, number);
  }
}

}  // namespace tideline::tcp
