// ProtectedServer: a server on loopback with one key and one login, for tests and the fuzz target.
#pragma once

#include <arpa/inet.h>
#include <sys/socket.h>

#include <array>
#include <memory>
#include <string>
#include <string_view>

#include "core/base/check.h"
#include "core/platform/descriptor.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "net/http/protection.h"
#include "net/http/server.h"

namespace tideline::http {

class ProtectedServer {
 public:
  static constexpr std::string_view kKey = "key-of-the-test-server";
  // Of the user "admin": bcrypt of "correct horse".
  static constexpr std::string_view kHash = "$2y$04$abcdefghijklmnopqrstuujydOTSfIH/d5oUHpsygqV5X9xJLQc6e";
  // The body of every response to an authenticated request.
  static constexpr std::string_view kContent = "protected content";

  ProtectedServer() {
    const SecurityFiles files{.api_keys = folder_.path() + "/keys", .logins = folder_.path() + "/logins"};
    TIDELINE_CHECK(write_file_atomic(files.api_keys, kKey));
    TIDELINE_CHECK(write_file_atomic(files.logins, "admin:" + std::string(kHash)));
    Security security = protect({.files = files}, {Purpose::kMetrics, {.host = "127.0.0.1"}}).value();
    security.accepts_form_key = true;
    security.is_public = [](std::string_view path) { return path == "/health"; };
    const auto handler = [](const Request& request) {
      const bool is_probe = request.path == "/health" && request.method != "POST" && request.body.empty();
      return Response{.type = "text/plain", .body = std::string(is_probe ? "healthy" : kContent)};
    };
    server_ = Server::open({.listen = {.host = "127.0.0.1", .port = 0}, .security = security}, handler).value();
  }

  // Sends the bytes on a new connection, ends its sending side, and returns all that the server replies.
  std::string exchange(std::string_view bytes) const {
    const Descriptor socket(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(server_->address().port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if (::connect(socket.get(), reinterpret_cast<const sockaddr*>(&address), sizeof(address)) != 0) return {};
    for (ssize_t sent = 0; !bytes.empty() && (sent = ::send(socket.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL)) > 0;)
      bytes.remove_prefix(static_cast<std::size_t>(sent));
    ::shutdown(socket.get(), SHUT_WR);
    std::string reply;
    std::array<char, 4096> chunk{};
    for (ssize_t got = 0; (got = ::recv(socket.get(), chunk.data(), chunk.size(), 0)) > 0;)
      reply.append(chunk.data(), static_cast<std::size_t>(got));
    return reply;
  }

 private:
  const TempFolder folder_ = TempFolder::make("tideline-http").value();
  std::unique_ptr<Server> server_;
};

}  // namespace tideline::http
