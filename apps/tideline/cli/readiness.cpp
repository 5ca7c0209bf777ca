#include "cli/readiness.h"

#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <string>
#include <string_view>
#include <system_error>

#include <fmt/format.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/descriptor.h"

namespace tideline::app {
namespace {

constexpr const char* kNotifyVariable = "NOTIFY_SOCKET";

std::string& notify_socket() {
  static std::string name;
  return name;
}

// Returns errno, or 0.
int send_notification(const std::string& name, std::string_view message) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (name.size() >= sizeof address.sun_path) return ENAMETOOLONG;
  name.copy(address.sun_path, name.size());
  // An @ stands for the zero byte that begins a name in the abstract namespace.
  if (name.starts_with('@')) address.sun_path[0] = '\0';
  const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + name.size());
  const Descriptor socket(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  if (!socket) return errno;
  const auto* const target = reinterpret_cast<const sockaddr*>(&address);
  return ::sendto(socket.get(), message.data(), message.size(), MSG_NOSIGNAL, target, size) < 0 ? errno : 0;
}

}  // namespace

void take_notify_socket() {
  if (const char* const name = std::getenv(kNotifyVariable)) notify_socket() = name;
  ::unsetenv(kNotifyVariable);
}

void report_ready() {
  const std::string& name = notify_socket();
  if (name.empty()) return;
  if (const int failure = send_notification(name, "READY=1"); failure != 0)
    log(LogLevel::kWarning, fmt::format("cannot report readiness to the service manager at {}={}: {}", kNotifyVariable,
                                        printable(name), std::generic_category().message(failure)));
}

}  // namespace tideline::app
