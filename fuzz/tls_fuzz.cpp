// What is read before authentication: the bytes of a handshake on either side, and a certificate's identity. No input may
// complete a handshake. The same bytes are also parsed as the files of a trust folder.
#include <openssl/err.h>

#include "core/base/check.h"
#include "net/transport/tls/connection.h"
#include "net/trust/authority_fixture.h"
#include "net/trust/certificate.h"
#include "stranger.h"

namespace {

struct FixedTrust final : tideline::LinkTrust {
  explicit FixedTrust(std::shared_ptr<tideline::trust::Credentials> fixed) : own(std::move(fixed)) {}
  tideline::Result<std::shared_ptr<tideline::trust::Credentials>> credentials() override { return own; }
  std::shared_ptr<tideline::trust::Credentials> own;
};

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace tideline;
  static trust::TestAuthority authority;
  static const auto credentials = authority.credentials("edge", trust::Role::kNode);
  FixedTrust link_trust(credentials);
  for (const trust::Side side : {trust::Side::kServer, trust::Side::kClient}) {
    auto stranger = std::make_unique<Stranger>(std::as_bytes(std::span(data, size)), 1 + size % 300);
    TIDELINE_CHECK(!tls::TlsConnection(std::move(stranger), credentials, side, false).handshake(kNoDeadline, link_trust));
  }

  const unsigned char* der = data;
  std::vector<trust::Certificate> chain;
  while (trust::Certificate next{d2i_X509(nullptr, &der, static_cast<long>(data + size - der))}) chain.push_back(std::move(next));
  ERR_clear_error();
  if (!chain.empty()) TIDELINE_CHECK(!credentials->policy()->verify(chain, trust::Side::kClient).identity);

  const std::string_view text(reinterpret_cast<const char*>(data), size);
  if (const auto certificates = trust::parse_certificates(text)) (void)trust::identity_of(*certificates->front());
  (void)trust::parse_revocation_lists(text);
  (void)trust::parse_key(text);
  return 0;
}
