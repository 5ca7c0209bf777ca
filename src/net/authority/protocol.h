// The issuer's protocol: requests and their replies on a TLS connection (docs/internals/authority.md). Stateless; thread-safe.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/result.h"
#include "net/authority/authority.h"
#include "net/transport/transport.h"
#include "net/trust/certificate.h"
#include "net/trust/credentials.h"

namespace tideline::authority {

// A join request has about 600 bytes.
inline constexpr std::size_t kRequestBytesMax = 4096;
inline constexpr std::size_t kReplyBytesMax = trust::kPemBytesMax + (std::size_t{256} << 10U);

inline constexpr std::size_t kDownloadBytesMax = std::size_t{1} << 20U;
// Of one server. Each keeps a connection and a thread of its issuer.
inline constexpr std::size_t kSitesMax = 500;

// A piece of a file of a model version. It follows a reply without an error, as a message of its own.
struct Download {
  std::string version;
  std::string file;  // empty: the version's manifest
  std::uint64_t offset = 0;
  std::size_t bytes = 0;  // at most; 1 to kDownloadBytesMax
};

struct Request {
  // Without it, a client with a certificate asks for its renewal.
  std::optional<Application> join = {};
  // Of a client without a certificate, and not with `join`.
  std::optional<LateRenewal> late_renewal = {};
  // Of the revocation list that the client has.
  std::int64_t revocation_number = 0;
  // Only of the role site:
  std::string report = {};                // a JSON object, with a refresh
  std::optional<Download> download = {};  // in place of one
};

// Texts are PEM; an empty one has nothing new.
struct Reply {
  std::string authority = {};
  std::string certificate = {};
  std::string revoked = {};
  std::optional<Error> error = {};  // why there is no certificate
  std::string orders = {};          // a JSON object, in reply to a report
};

// Errors are kCorrupt and quote nothing, because a request holds a secret. Unknown keys are ignored.
std::string encode(const Request& request);
std::string encode(const Reply& reply);
Result<Request> decode_request(std::string_view body);
Result<Reply> decode_reply(std::string_view body);

inline constexpr std::size_t kMessageHeaderBytes = 8;
// The size of the body that follows; kCorrupt for another protocol or more than `bytes_max`.
Result<std::size_t> decode_header(std::string_view header, std::size_t bytes_max);
Status send_message(Connection& connection, std::string_view body, SteadyTime deadline);
Result<std::string> receive_message(Connection& connection, std::size_t bytes_max, SteadyTime deadline);

// The client's side. It fails unless the server proves the role issuer (kUnauthenticated): any node has a certificate of the same
// authority, and could otherwise collect tokens.
Result<std::unique_ptr<Connection>> connect_to_issuer(Transport& tls, const Address& issuer, SteadyTime deadline,
                                                      const CancelToken& cancel);
// One request over a connection of its own.
Result<Reply> ask_issuer(std::shared_ptr<trust::Credentials> credentials, const Address& issuer, const Request& request,
                         const CancelToken& cancel);

}  // namespace tideline::authority
