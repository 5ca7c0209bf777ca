// IssuerConnection: as ask_issuer(), but it keeps the connection, because a handshake each minute would be most of an idle
// member's traffic. The issuer may close it at any time. Not thread-safe.
#pragma once

#include <chrono>
#include <memory>
#include <string>
#include <utility>

#include "net/authority/protocol.h"

namespace tideline::authority {

// A router may have forgotten a kept connection without a word. After so long, the request goes over a new one.
inline constexpr std::chrono::milliseconds kKeptReplyWait{3'000};

class IssuerConnection {
 public:
  explicit IssuerConnection(std::shared_ptr<trust::Credentials> credentials) : credentials_(std::move(credentials)) {}

  bool is_open() const { return connection_ != nullptr; }
  Result<Reply> ask(const Address& issuer, const Request& request, const CancelToken& cancel);
  // Returns 1 to piece.bytes bytes.
  Result<std::string> download(const Address& issuer, const Download& piece, const CancelToken& cancel);

 private:
  Result<Reply> exchange(const Request& request, std::chrono::milliseconds timeout, const CancelToken& cancel);

  const std::shared_ptr<trust::Credentials> credentials_;
  std::unique_ptr<Transport> transport_;
  std::unique_ptr<Connection> connection_;
  std::pair<Address, std::string> ends_;  // the issuer, and the serial of our certificate
};

}  // namespace tideline::authority
