#include "ffmpeg_tls.h"

#include <string>
#include <string_view>
#include <vector>

#include <dlfcn.h>

#include "core/base/guard.h"
#include "ffmpeg.h"

extern "C" __attribute__((visibility("default"))) int gnutls_handshake(void* session);

namespace tideline::camera {
namespace {

// Of GnuTLS's stable interface, whose headers the build does not need.
struct GnutlsDatum {
  const char* data;
  unsigned size;
};
constexpr int kGnutlsCertificateError = -43;

KeyCheck*& ffmpeg_key_check() {
  static KeyCheck* check = nullptr;
  return check;
}

std::vector<std::string> peer_certificates(void* session) {
  static const auto get_peers =
      reinterpret_cast<const GnutlsDatum* (*)(void*, unsigned*)>(::dlsym(RTLD_NEXT, "gnutls_certificate_get_peers"));
  unsigned count = 0;
  const GnutlsDatum* const peers = get_peers == nullptr ? nullptr : get_peers(session, &count);
  std::vector<std::string> chain;
  for (unsigned i = 0; peers != nullptr && i < count; ++i) chain.emplace_back(peers[i].data, peers[i].size);
  return chain;
}

int checked_handshake(void* session) {
  static const auto handshake = reinterpret_cast<int (*)(void*)>(::dlsym(RTLD_NEXT, "gnutls_handshake"));
  const int result = handshake == nullptr ? kGnutlsCertificateError : handshake(session);
  if (result != 0 || ffmpeg_key_check() == nullptr) return result;
  bool is_accepted = false;
  guarded("checking a camera's key", [&] { is_accepted = ffmpeg_key_check()->accepts(peer_certificates(session)); });
  return is_accepted ? 0 : kGnutlsCertificateError;
}

}  // namespace

bool can_check_ffmpeg_servers() {
  return std::string_view(avformat_configuration()).find("--enable-gnutls") != std::string_view::npos &&
         ::dlsym(RTLD_NEXT, "gnutls_handshake") != nullptr &&
         ::dlsym(RTLD_DEFAULT, "gnutls_handshake") == reinterpret_cast<void*>(&gnutls_handshake);
}

void check_ffmpeg_servers(KeyCheck& check) { ffmpeg_key_check() = &check; }

}  // namespace tideline::camera

int gnutls_handshake(void* session) { return tideline::camera::checked_handshake(session); }
