#include "net/authority/protocol.h"

#include <array>

#include <fmt/format.h>

#include "core/base/json.h"
#include "core/base/text.h"
#include "net/transport/tls.h"

namespace tideline::authority {
namespace {

constexpr std::string_view kMagic = "TLI1";
constexpr Seconds kConnectTimeout{10};
// Covers the wait for the ledger, and a long revocation list on a slow link.
constexpr Seconds kReplyTimeout{60};

std::string json_text(const nlohmann::json& value) {
  return value.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

// Empty if the key is missing.
Result<std::string> object_text(JsonMap& map, std::string_view key) {
  if (!map.has(key)) return std::string();
  TIDELINE_TRY(const nlohmann::json* const object, map.object(key));
  if (!object->is_object()) return map.error(key, "expected an object");
  return json_text(*object);
}

Result<Download> download_from(JsonMap& map) {
  Download download;
  TIDELINE_TRY(download.version, map.text("version"));
  TIDELINE_TRY(download.file, map.text("file"));
  TIDELINE_TRY(const std::int64_t offset, map.integer("offset", 0, std::numeric_limits<std::int64_t>::max()));
  TIDELINE_TRY(const std::int64_t bytes, map.integer("bytes", 1, kDownloadBytesMax));
  download.offset = static_cast<std::uint64_t>(offset);
  download.bytes = static_cast<std::size_t>(bytes);
  return download;
}

Result<Request> request_from(std::string_view body) {
  TIDELINE_TRY(const nlohmann::json document, parse_json(body, "request"));
  JsonMap map(document, "request", "");
  Request request;
  TIDELINE_TRY(const std::string kind, map.text("request"));
  TIDELINE_TRY(request.revocation_number, map.integer_or("revocation_number", 0, 0, std::numeric_limits<std::int64_t>::max()));
  if (kind == "download") {
    TIDELINE_TRY(request.download, download_from(map));
    return request;
  }
  if (kind == "refresh") {
    TIDELINE_TRY(request.report, object_text(map, "report"));
    if (!map.has("expired_serial")) return request;
    LateRenewal& late = request.late_renewal.emplace();
    TIDELINE_TRY(late.serial, map.text("expired_serial"));
    TIDELINE_TRY(late.signing_request, map.text("csr"));
    return request;
  }
  if (kind != "join") return map.error("request", "is unknown");
  Application& join = request.join.emplace();
  TIDELINE_TRY(join.secret, map.text("secret"));
  TIDELINE_TRY(join.signing_request, map.text("csr"));
  TIDELINE_TRY(join.name, map.text_or("name", ""));
  TIDELINE_TRY(const std::string role, map.text_or("role", ""));
  join.role = trust::parse_role(role);
  if (!role.empty() && !join.role) return map.error("role", "is unknown");
  return request;
}

Result<Reply> reply_from(std::string_view body) {
  TIDELINE_TRY(const nlohmann::json document, parse_json(body, "reply"));
  if (!document.is_object()) return Error{};
  JsonMap map(document, "reply", "");
  Reply reply;
  TIDELINE_TRY(reply.authority, map.text_or("authority", ""));
  TIDELINE_TRY(reply.certificate, map.text_or("certificate", ""));
  TIDELINE_TRY(reply.revoked, map.text_or("revoked", ""));
  TIDELINE_TRY(reply.orders, object_text(map, "orders"));
  if (!map.has("error")) return reply;
  TIDELINE_TRY(const std::int64_t code, map.integer("error", 1, static_cast<std::int64_t>(kLastErrorCode)));
  TIDELINE_TRY(const std::string message, map.text("message"));
  reply.error = Error{static_cast<ErrorCode>(code), printable(message, 400)};
  return reply;
}

Status receive_into(Connection& connection, std::string& bytes, SteadyTime deadline) {
  const std::array pieces{std::as_writable_bytes(std::span(bytes))};
  return connection.receive(pieces, deadline);
}

}  // namespace

std::string encode(const Request& request) {
  nlohmann::json body{{"request", request.join ? "join" : "refresh"}, {"revocation_number", request.revocation_number}};
  if (const auto& join = request.join) {
    body["secret"] = join->secret;
    body["csr"] = join->signing_request;
    if (!join->name.empty()) body["name"] = join->name;
    if (join->role) body["role"] = to_string(*join->role);
  } else if (const auto& late = request.late_renewal) {
    body["expired_serial"] = late->serial;
    body["csr"] = late->signing_request;
  } else if (const auto& piece = request.download) {
    body.update({{"request", "download"},
                 {"version", piece->version},
                 {"file", piece->file},
                 {"offset", piece->offset},
                 {"bytes", piece->bytes}});
  }
  if (!request.report.empty()) body["report"] = nlohmann::json::parse(request.report, nullptr, false);
  return json_text(body);
}

std::string encode(const Reply& reply) {
  nlohmann::json body = nlohmann::json::object();
  if (!reply.authority.empty()) body["authority"] = reply.authority;
  if (!reply.certificate.empty()) body["certificate"] = reply.certificate;
  if (!reply.revoked.empty()) body["revoked"] = reply.revoked;
  if (!reply.orders.empty()) body["orders"] = nlohmann::json::parse(reply.orders, nullptr, false);
  if (reply.error) {
    body["error"] = static_cast<int>(reply.error->code);
    body["message"] = reply.error->message;
  }
  return json_text(body);
}

Result<Request> decode_request(std::string_view body) {
  auto request = request_from(body);
  if (!request) return Error{ErrorCode::kCorrupt, "the request is malformed"};
  return request;
}

Result<Reply> decode_reply(std::string_view body) {
  auto reply = reply_from(body);
  if (!reply) return Error{ErrorCode::kCorrupt, "the reply is malformed"};
  return reply;
}

Result<std::size_t> decode_header(std::string_view header, std::size_t bytes_max) {
  if (header.size() != kMessageHeaderBytes || !header.starts_with(kMagic))
    return Error{ErrorCode::kCorrupt, "the peer does not speak the issuer's protocol"};
  std::size_t size = 0;
  for (const char byte : header.substr(kMagic.size())) size = size << 8U | static_cast<unsigned char>(byte);
  if (size == 0 || size > bytes_max)
    return Error{ErrorCode::kCorrupt, fmt::format("a message has 1 to {} bytes, not {}", bytes_max, size)};
  return size;
}

Status send_message(Connection& connection, std::string_view body, SteadyTime deadline) {
  std::string header(kMagic);
  for (const unsigned shift : {24U, 16U, 8U, 0U}) header += static_cast<char>(body.size() >> shift & 0xffU);
  const std::array pieces{std::as_bytes(std::span<const char>(header)), std::as_bytes(std::span<const char>(body))};
  return connection.send(pieces, deadline);
}

Result<std::string> receive_message(Connection& connection, std::size_t bytes_max, SteadyTime deadline) {
  std::string bytes(kMessageHeaderBytes, '\0');
  TIDELINE_CHECK_OK(receive_into(connection, bytes, deadline));
  TIDELINE_TRY(const std::size_t size, decode_header(bytes, bytes_max));
  bytes.resize(size);
  TIDELINE_CHECK_OK(receive_into(connection, bytes, deadline));
  return bytes;
}

Result<std::unique_ptr<Connection>> connect_to_issuer(Transport& tls, const Address& issuer, SteadyTime deadline,
                                                      const CancelToken& cancel) {
  TIDELINE_TRY(auto connection, tls.connect(issuer, deadline, &cancel));
  if (const trust::Identity* peer = connection->identity(); peer == nullptr || peer->role != trust::Role::kIssuer)
    return Error{ErrorCode::kUnauthenticated,
                 fmt::format("{} is not an issuer; use the address of `tideline trust serve`", to_string(issuer))};
  return connection;
}

Result<Reply> ask_issuer(std::shared_ptr<trust::Credentials> credentials, const Address& issuer, const Request& request,
                         const CancelToken& cancel) {
  const auto transport = make_tls_transport(std::move(credentials), {});
  TIDELINE_TRY(const auto connection, connect_to_issuer(*transport, issuer, deadline_in(kConnectTimeout), cancel));
  const auto watch = cancel.watch([&] { connection->shutdown(); });
  const SteadyTime deadline = deadline_in(kReplyTimeout);
  TIDELINE_CHECK_OK(send_message(*connection, encode(request), deadline));
  TIDELINE_TRY(const std::string body, receive_message(*connection, kReplyBytesMax, deadline));
  return decode_reply(body);
}

}  // namespace tideline::authority
