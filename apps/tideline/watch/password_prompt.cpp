#include "watch/password_prompt.h"

#include <cstdio>

#include <fmt/format.h>
#include <poll.h>
#include <termios.h>
#include <unistd.h>

#include "core/base/address_parts.h"
#include "core/base/text.h"
#include "core/platform/environment.h"

namespace tideline::app {
namespace {

Result<std::string> read_typed_line(const CancelToken& cancel) {
  constexpr int kPollMs = 100;
  std::string line;
  while (!cancel.cancelled()) {
    pollfd input{.fd = STDIN_FILENO, .events = POLLIN, .revents = 0};
    if (::poll(&input, 1, kPollMs) <= 0) continue;
    char typed = 0;
    if (::read(STDIN_FILENO, &typed, 1) != 1) break;
    if (typed == '\n') return line;
    line += typed;
  }
  return Error{ErrorCode::kCancelled, "interrupted"};
}

}  // namespace

Result<std::string> with_typed_password(const std::string& address, const CancelToken& cancel) {
  const bool has_scheme = !scheme_of(address).empty();
  const std::string url = has_scheme ? address : "mqtt://" + address;
  const AddressParts parts = address_parts(url);
  const std::string_view user = parts.credentials;
  termios usual{};
  if (user.empty() || user.find(':') != std::string_view::npos || has_variables(user) || ::isatty(STDERR_FILENO) == 0 ||
      ::tcgetpgrp(STDIN_FILENO) != ::getpgrp() || ::tcgetattr(STDIN_FILENO, &usual) != 0)
    return address;
  termios silent = usual;
  silent.c_lflag &= ~static_cast<tcflag_t>(ECHO);
  ::tcsetattr(STDIN_FILENO, TCSANOW, &silent);
  fmt::print(stderr, "Password of {} at {} (Enter for none): ", printable(user), shown_host(url));
  Result<std::string> password = read_typed_line(cancel);
  ::tcsetattr(STDIN_FILENO, TCSANOW, &usual);
  fmt::print(stderr, "\n");
  if (!password) return password;
  if (password->empty()) return address;
  return fmt::format("{}{}:{}@{}", has_scheme ? parts.scheme : "", user,
                     percent_encoded(*password, "!\"#$%&'()*+,/:;<=>?@[\\]^`{|}"), parts.rest);
}

}  // namespace tideline::app
