// Any bytes as everything that the issuer and its clients parse: a message's header, a request with its certificate request, a
// reply and a token. What decodes must survive a round trip.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "net/authority/protocol.h"

using namespace tideline;
using namespace tideline::authority;

namespace {

void try_signing_request(std::string_view pem) {
  if (const auto key = key_of_signing_request(pem); key && !key_id(**key)) std::abort();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  if (const auto bytes = decode_header(text.substr(0, kMessageHeaderBytes), kRequestBytesMax); bytes && *bytes > kRequestBytesMax)
    std::abort();
  try_signing_request(text);
  if (const auto request = decode_request(text)) {
    const auto again = decode_request(encode(*request));
    if (!again || encode(*again) != encode(*request)) std::abort();
    if (request->join) try_signing_request(request->join->signing_request);
    if (request->late_renewal) try_signing_request(request->late_renewal->signing_request);
  }
  if (const auto reply = decode_reply(text)) {
    if (!decode_reply(encode(*reply))) std::abort();
    (void)trust::parse_certificates(reply->certificate);
    if (const auto lists = trust::parse_revocation_lists(reply->revoked)) (void)trust::number_of(*lists->front());
  }
  if (const auto token = parse_token(text)) {
    const auto again = parse_token(format_token(*token));
    if (!again || again->secret != token->secret || again->authority != token->authority) std::abort();
  }
  return 0;
}
