#include "net/trust/policy.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <sys/auxv.h>

#include "net/trust/certificate.h"

namespace tideline::trust {
namespace {

// 112 bits: RSA keys of at least 2048 bits, and no SHA-1 signatures.
constexpr int kSecurityLevel = 2;
constexpr int kChainDepthMax = 6;
// Of the chain that a peer sends before it is authenticated.
constexpr long kChainBytesMax = 32L * 1024;
// A node without TLS, as older releases run by default, waits for the 256 bytes of a HELLO before it reacts. This private-use
// extension makes a ClientHello longer than that, so that the mistake is reported at once and not after a timeout.
constexpr unsigned kPaddingExtension = 0xff54;
constexpr std::array<unsigned char, 128> kPadding{};

int add_padding(SSL* /*session*/, unsigned /*type*/, unsigned /*context*/, const unsigned char** bytes, std::size_t* size,
                X509* /*certificate*/, std::size_t /*position*/, int* /*alert*/, void* /*user*/) {
  *bytes = kPadding.data();
  *size = kPadding.size();
  return 1;
}

// Without AES instructions, as on a Raspberry Pi 4, ChaCha20 is several times faster.
bool has_aes_instructions() {
#if defined(__x86_64__)
  return __builtin_cpu_supports("aes") != 0;
#elif defined(__aarch64__)
  return (::getauxval(AT_HWCAP) & HWCAP_AES) != 0;
#else
  return false;
#endif
}

void free_stack(STACK_OF(X509) * stack) { sk_X509_free(stack); }
// Does not own its certificates.
using BorrowedStack = Owned<STACK_OF(X509), free_stack>;

BorrowedStack borrow(const std::vector<Certificate>& certificates, const std::optional<Sha256>& only = {}) {
  BorrowedStack stack(sk_X509_new_null());
  if (!stack) throw std::bad_alloc();
  for (const Certificate& certificate : certificates)
    if ((!only || fingerprint(*certificate) == *only) && sk_X509_push(stack.get(), certificate.get()) <= 0)
      throw std::bad_alloc();
  return stack;
}

std::vector<Certificate> share(const std::vector<Certificate>& certificates) {
  std::vector<Certificate> shared;
  shared.reserve(certificates.size());
  for (const Certificate& certificate : certificates) {
    X509_up_ref(certificate.get());
    shared.emplace_back(certificate.get());
  }
  return shared;
}

int tolerate_early_clock(int is_valid, X509_STORE_CTX* check) {
  return is_valid != 0 || X509_STORE_CTX_get_error(check) == X509_V_ERR_CERT_NOT_YET_VALID ? 1 : 0;
}

bool is_of_other_authority(int error) {
  switch (error) {
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE: return true;
    default: return false;
  }
}

// What completes "the certificate ...", and the fix.
std::pair<std::string, std::string> explain(X509_STORE_CTX& check, Side side, bool is_pinned) {
  const int error = X509_STORE_CTX_get_error(&check);
  const X509* at = X509_STORE_CTX_get_current_cert(&check);
  const std::string_view whose = X509_STORE_CTX_get_error_depth(&check) > 0 ? "has an authority that " : "";
  const std::string_view role = side == Side::kServer ? "server" : "client";
  if (is_of_other_authority(error)) {
    if (is_pinned) return {"is from another authority than the token", "check the address and the token"};
    return {"is from another authority", "use trust folders of one authority, with any intermediate certificates"};
  }
  switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
      return {fmt::format("{}expired on {}", whose, format_time(to_wall_time(*X509_get0_notAfter(at)))),
              "renew it, or correct this host's clock"};
    case X509_V_ERR_CERT_NOT_YET_VALID:
      return {fmt::format("{}is not valid before {}", whose, format_time(to_wall_time(*X509_get0_notBefore(at)))),
              "correct this host's clock"};
    case X509_V_ERR_INVALID_PURPOSE:
      return {fmt::format("may not be used by a TLS {}", role), fmt::format("issue it with the usage '{} auth'", role)};
    default: return {fmt::format("is invalid: {}", X509_verify_cert_error_string(error)), ""};
  }
}

}  // namespace

Result<std::shared_ptr<const Policy>> Policy::make(Files files) {
  std::shared_ptr<Policy> policy(new Policy);
  policy->files_ = std::move(files);
  // OpenSSL parses a certificate's extensions at its first use. All threads share these, so that must not be left to them.
  for (const auto* certificates : {&policy->files_.authorities, &policy->files_.chain})
    for (const Certificate& certificate : *certificates) X509_check_purpose(certificate.get(), -1, 0);
  TIDELINE_TRY(policy->identity_, identity_of(*policy->files_.chain.front()));
  TIDELINE_CHECK_OK(policy->make_context());
  return std::shared_ptr<const Policy>(std::move(policy));
}

Result<std::shared_ptr<const Policy>> Policy::pinned(const Sha256& authority) {
  std::shared_ptr<Policy> policy(new Policy);
  policy->pin_ = authority;
  TIDELINE_CHECK_OK(policy->make_context());
  return std::shared_ptr<const Policy>(std::move(policy));
}

Status Policy::make_context() {
  ERR_clear_error();
  context_.reset(SSL_CTX_new(TLS_method()));
  SSL_CTX* context = context_.get();
  const char* suites = has_aes_instructions() ? "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"
                                              : "TLS_CHACHA20_POLY1305_SHA256:TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384";
  if (context == nullptr || SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) != 1 ||
      SSL_CTX_set_ciphersuites(context, suites) != 1 ||
      SSL_CTX_add_custom_ext(context, kPaddingExtension, SSL_EXT_CLIENT_HELLO, add_padding, nullptr, nullptr, nullptr, nullptr) !=
          1)
    return Error{ErrorCode::kInternal, "cannot set up TLS: " + openssl_reason()};
  SSL_CTX_set_security_level(context, kSecurityLevel);
  SSL_CTX_set_options(context, SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
  // A resumed session would skip the check of the certificate.
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_max_cert_list(context, kChainBytesMax);
  SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
  SSL_CTX_set_cert_verify_callback(context, on_peer_chain, this);
  if (pin_) return {};

  if (X509_check_private_key(files_.chain.front().get(), files_.key.get()) != 1) {
    ERR_clear_error();
    return Error{ErrorCode::kInvalidArgument, "the certificate does not belong to the key beside it"};
  }
  const BorrowedStack rest = borrow(files_.chain);
  X509* own = sk_X509_shift(rest.get());
  if (SSL_CTX_use_cert_and_key(context, own, files_.key.get(), rest.get(), 1) != 1)
    return Error{ErrorCode::kInvalidArgument, "the certificate cannot be used for TLS: " + openssl_reason()};
  return {};
}

TlsSession Policy::new_session(Side side, Peer& peer) const {
  TlsSession session(SSL_new(context_.get()));
  if (!session || SSL_set_app_data(session.get(), &peer) != 1) throw std::bad_alloc();
  if (side == Side::kServer)
    SSL_set_accept_state(session.get());
  else
    SSL_set_connect_state(session.get());
  return session;
}

int Policy::on_peer_chain(X509_STORE_CTX* presented, void* policy) {
  const auto* session = static_cast<const SSL*>(X509_STORE_CTX_get_ex_data(presented, SSL_get_ex_data_X509_STORE_CTX_idx()));
  Peer& peer = *static_cast<Peer*>(SSL_get_app_data(session));
  try {
    // It begins with the peer's own certificate.
    const STACK_OF(X509)* chain = X509_STORE_CTX_get0_untrusted(presented);
    peer.chain.clear();
    peer.chain.reserve(static_cast<std::size_t>(sk_X509_num(chain)));
    for (int i = 0; i < sk_X509_num(chain); ++i) {
      X509_up_ref(sk_X509_value(chain, i));
      peer.chain.emplace_back(sk_X509_value(chain, i));
    }
    peer.verdict =
        static_cast<const Policy*>(policy)->verify(peer.chain, SSL_is_server(session) != 0 ? Side::kClient : Side::kServer);
  } catch (const std::exception&) {
    // No exception may cross OpenSSL's frames.
    X509_STORE_CTX_set_error(presented, X509_V_ERR_OUT_OF_MEM);
    return 0;
  }
  X509_STORE_CTX_set_error(presented, peer.verdict.error);
  return peer.verdict.identity ? 1 : 0;
}

Verdict Policy::verify(const std::vector<Certificate>& chain, Side side) const { return judge(chain, side, !pin_); }
Verdict Policy::review(const std::vector<Certificate>& chain, Side side) const { return judge(chain, side, false); }

Verdict Policy::judge(const std::vector<Certificate>& chain, Side side, bool checks_time) const {
  const BorrowedStack presented = borrow(chain);
  const BorrowedStack anchors = pin_ ? borrow(chain, pin_) : borrow(files_.authorities);
  const Owned<X509_STORE_CTX, X509_STORE_CTX_free> check(X509_STORE_CTX_new());
  if (!check || X509_STORE_CTX_init(check.get(), nullptr, chain.front().get(), presented.get()) != 1) throw std::bad_alloc();
  X509_STORE_CTX_set0_trusted_stack(check.get(), anchors.get());
  X509_STORE_CTX_set_purpose(check.get(), side == Side::kServer ? X509_PURPOSE_SSL_SERVER : X509_PURPOSE_SSL_CLIENT);
  X509_VERIFY_PARAM* settings = X509_STORE_CTX_get0_param(check.get());
  X509_VERIFY_PARAM_set_auth_level(settings, kSecurityLevel);
  X509_VERIFY_PARAM_set_depth(settings, kChainDepthMax);
  // An authority may be an intermediate, so that a site can trust one branch of a larger organisation.
  X509_VERIFY_PARAM_set_flags(settings, X509_V_FLAG_PARTIAL_CHAIN | X509_V_FLAG_TRUSTED_FIRST);
  if (!checks_time) {
    X509_VERIFY_PARAM_set_flags(settings, X509_V_FLAG_NO_CHECK_TIME);
  } else if (identity_ && wall_now() < identity_->not_before) {
    // The clock has not been set. All that is known is that our own certificate has been issued.
    X509_VERIFY_PARAM_set_time(settings, identity_->not_before.time_since_epoch().count());
    X509_STORE_CTX_set_verify_cb(check.get(), tolerate_early_clock);
  } else {
    X509_VERIFY_PARAM_set_time(settings, wall_now().time_since_epoch().count());
  }

  ERR_set_mark();
  const bool is_valid = X509_verify_cert(check.get()) == 1;
  auto identity = identity_of(*chain.front());
  ERR_pop_to_mark();
  const std::string subject = identity ? fmt::format("the certificate of '{}'", identity->name) : "the certificate";
  if (!is_valid) {
    const auto [fault, fix] = explain(*check, side, pin_.has_value());
    const int error = X509_STORE_CTX_get_error(check.get());
    return {.error = error,
            .reason = subject + " " + fault,
            .fix = fix,
            .unknown_name = identity && is_of_other_authority(error) ? identity->name : ""};
  }
  const STACK_OF(X509)* path = X509_STORE_CTX_get0_chain(check.get());
  for (int i = 0; i < sk_X509_num(path); ++i)
    if (files_.revoked->contains(*sk_X509_value(path, i)))
      return {.error = X509_V_ERR_CERT_REVOKED,
              .reason = subject + " has been revoked",
              .fix = "replace the revoked certificate, or invite its machine again"};
  if (!identity) return {.error = X509_V_ERR_CERT_REJECTED, .reason = identity.error().message};
  return {.identity = std::move(*identity)};
}

Policy::Files Policy::files() const {
  Files copy{.authorities = share(files_.authorities), .chain = share(files_.chain), .revoked = files_.revoked};
  if (files_.key && EVP_PKEY_up_ref(files_.key.get()) == 1) copy.key.reset(files_.key.get());
  return copy;
}

}  // namespace tideline::trust
