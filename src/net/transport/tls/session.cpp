#include "net/transport/tls/session.h"

#include <algorithm>
#include <cstring>

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/ssl.h>

#include "core/base/check.h"

namespace tideline::tls {
namespace {

// AES-GCM is safe for 2^24.5 records under one key (RFC 8446, section 5.5), which a camera's connection reaches within days.
// OpenSSL does not change keys by itself.
constexpr std::uint64_t kRecordsPerKey = std::uint64_t{1} << 16U;

// Why a peer that has sent this alert rejects us, and the fix; empty if the alert is not about certificates.
std::pair<std::string_view, std::string_view> rejection_of(int alert) {
  switch (alert) {
    case SSL_AD_CERTIFICATE_REQUIRED: return {"it requires a certificate", ""};
    case SSL_AD_CERTIFICATE_EXPIRED:
      return {"our certificate has expired by its clock", "renew the certificate, or correct that clock"};
    case SSL_AD_CERTIFICATE_REVOKED:
      return {"our certificate has been revoked", "replace the revoked certificate, or invite its machine again"};
    case SSL_AD_UNKNOWN_CA:
    case SSL_AD_DECRYPT_ERROR: return {"our certificate is from another authority", "use trust folders of one authority"};
    case SSL_AD_UNSUPPORTED_CERTIFICATE: return {"our certificate lacks the usage 'client auth' or 'server auth'", ""};
    case SSL_AD_BAD_CERTIFICATE:
    case SSL_AD_CERTIFICATE_UNKNOWN:
      return {"our certificate is invalid, or not yet valid by its clock", "its log has the reason"};
    case SSL_AD_PROTOCOL_VERSION: return {"it does not support TLS 1.3", ""};
    default: return {};
  }
}

long control_buffer(BIO* /*bio*/, int command, long /*number*/, void* /*pointer*/) { return command == BIO_CTRL_FLUSH ? 1 : 0; }

}  // namespace

Session::Session(std::shared_ptr<const trust::Policy> policy, trust::Side side, bool anonymous_clients, std::string peer)
    : policy_(std::move(policy)),
      reviewed_(policy_),
      side_(side),
      address_(std::move(peer)),
      session_(policy_->new_session(side, peer_)) {
  if (anonymous_clients) SSL_set_verify(session_.get(), SSL_VERIFY_PEER, nullptr);
  BIO* buffers = BIO_new(buffer_method());
  if (buffers == nullptr) throw std::bad_alloc();
  BIO_set_data(buffers, this);
  BIO_set_init(buffers, 1);
  SSL_set_bio(session_.get(), buffers, buffers);
}

const BIO_METHOD* Session::buffer_method() {
  static const BIO_METHOD* const method = [] {
    BIO_METHOD* made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "session buffers");
    if (made == nullptr) throw std::bad_alloc();
    BIO_meth_set_read_ex(made, read_input);
    BIO_meth_set_write_ex(made, write_output);
    BIO_meth_set_ctrl(made, control_buffer);
    return made;
  }();
  return method;
}

int Session::read_input(BIO* bio, char* into, std::size_t size, std::size_t* count) {
  Session& self = *static_cast<Session*>(BIO_get_data(bio));
  BIO_clear_retry_flags(bio);
  *count = std::min(size, self.input_end_ - self.input_begin_);
  if (*count == 0) {
    BIO_set_retry_read(bio);
    return 0;
  }
  std::memcpy(into, self.input_.data() + self.input_begin_, *count);
  self.input_begin_ += *count;
  return 1;
}

int Session::write_output(BIO* bio, const char* bytes, std::size_t size, std::size_t* count) {
  std::vector<std::byte>& output = static_cast<Session*>(BIO_get_data(bio))->output_;
  const auto* first = reinterpret_cast<const std::byte*>(bytes);
  try {
    output.insert(output.end(), first, first + size);
  } catch (const std::bad_alloc&) {
    // No exception may cross OpenSSL's frames.
    return 0;
  }
  *count = size;
  return 1;
}

void Session::add_input(std::size_t bytes) {
  TIDELINE_CHECK(input_begin_ == input_end_ && bytes <= input_.size());
  input_begin_ = 0;
  input_end_ = bytes;
}

void Session::take_output(std::vector<std::byte>& into) {
  into.clear();
  into.swap(output_);
}

Result<bool> Session::handshake() {
  if (failure_) return *failure_;
  ERR_clear_error();
  const int result = SSL_do_handshake(session_.get());
  is_established_ = result == 1;
  if (is_established_) return true;
  TIDELINE_CHECK_OK(wants_input(result));
  return false;
}

Result<std::size_t> Session::decrypt(std::span<std::byte> into) {
  if (failure_) return *failure_;
  ERR_clear_error();
  std::size_t filled = 0;
  while (filled < into.size() && (input_begin_ < input_end_ || SSL_pending(session_.get()) > 0)) {
    std::size_t count = 0;
    const int result = SSL_read_ex(session_.get(), into.data() + filled, into.size() - filled, &count);
    if (result != 1) {
      // What came before an error is delivered first.
      if (const Status waiting = wants_input(result); !waiting && filled == 0) return waiting.error();
      break;
    }
    filled += count;
  }
  return filled;
}

Status Session::encrypt(std::span<const std::byte> bytes) {
  if (failure_) return *failure_;
  ERR_clear_error();
  if (records_with_key_ >= kRecordsPerKey && SSL_key_update(session_.get(), SSL_KEY_UPDATE_NOT_REQUESTED) == 1)
    records_with_key_ = 0;
  records_with_key_ += (bytes.size() + SSL3_RT_MAX_PLAIN_LENGTH - 1) / SSL3_RT_MAX_PLAIN_LENGTH;
  std::size_t count = 0;
  if (const int result = SSL_write_ex(session_.get(), bytes.data(), bytes.size(), &count); result != 1) {
    failure_ = explain(SSL_get_error(session_.get(), result));
    return *failure_;
  }
  return {};
}

void Session::close() {
  if (!failure_) SSL_shutdown(session_.get());
  ERR_clear_error();
}

Status Session::review(const std::shared_ptr<const trust::Policy>& policy) {
  // The peer cannot tell an expiry from a renewal, because it sees our certificate only in the handshake.
  if (const auto& own = policy->identity(); own && began_ <= own->not_after && trust::wall_now() > own->not_after) {
    failure_ = Error{ErrorCode::kDisconnected, fmt::format("closed the connection to {}: our certificate expired on {}", address_,
                                                           trust::format_time(own->not_after))};
    return *failure_;
  }
  if (peer_.chain.empty() || reviewed_.lock() == policy) return {};
  const trust::Verdict verdict =
      policy->review(peer_.chain, side_ == trust::Side::kServer ? trust::Side::kClient : trust::Side::kServer);
  reviewed_ = policy;
  if (verdict.identity) return {};
  failure_ = verdict.to_error(ErrorCode::kDisconnected, "closed the connection to " + address_);
  return *failure_;
}

Status Session::wants_input(int result) {
  const int kind = SSL_get_error(session_.get(), result);
  if (kind == SSL_ERROR_WANT_READ) return {};
  failure_ = explain(kind);
  return *failure_;
}

Error Session::explain(int kind) {
  const int reason = ERR_GET_LIB(ERR_peek_error()) == ERR_LIB_SSL ? ERR_GET_REASON(ERR_peek_error()) : 0;
  const std::string text = trust::openssl_reason();
  const auto rejected = [&](std::string_view why) {
    return Error{ErrorCode::kUnauthenticated, fmt::format("{} is not accepted: {}", address_, why)};
  };
  if (kind == SSL_ERROR_ZERO_RETURN) return {ErrorCode::kDisconnected, fmt::format("{} closed the connection", address_)};
  if (side_ == trust::Side::kClient)
    unknown_node_ = peer_.verdict.unknown_name;
  else if (reason == SSL_AD_REASON_OFFSET + SSL_AD_UNKNOWN_CA && policy_->identity())
    unknown_node_ = policy_->identity()->name;
  if (!peer_.verdict.reason.empty()) return with_fix(rejected(peer_.verdict.reason), peer_.verdict.fix);
  if (const auto [why, fix] = rejection_of(reason - SSL_AD_REASON_OFFSET); !why.empty())
    return with_fix({ErrorCode::kUnauthenticated, fmt::format("{} refused the connection: {}", address_, why)}, fix);
  if (reason == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE) return rejected("it has sent no certificate");
  if (reason == SSL_R_UNSUPPORTED_PROTOCOL) return rejected("it does not support TLS 1.3");
  // A damaged record is a broken link, which a new connection may mend.
  if (is_established_) return {ErrorCode::kDisconnected, fmt::format("the connection to {} failed: {}", address_, text)};
  return rejected("the TLS handshake failed: " + text);
}

}  // namespace tideline::tls
