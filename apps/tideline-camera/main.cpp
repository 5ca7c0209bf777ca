// The tideline-camera binary: reads one camera for `tideline`, which starts it (src/runtime/camera/camera.h), and dies with it.
// Settings come on standard input, to keep the camera's password out of the process list; frames go to standard output
// (runtime/camera/camera_link.h).
#include <algorithm>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <string>

#include <dlfcn.h>
#include <fmt/format.h>
#include <sys/resource.h>
#include <unistd.h>

#include "core/base/backoff.h"
#include "core/endpoints/camera_limits.h"
#include "core/endpoints/timeouts.h"
#include "core/version/version.h"
#include "decode.h"
#include "ffmpeg_tls.h"
#include "http_camera.h"
#include "microphone.h"
#include "scaled_coder.h"
#include "session.h"
#include "sound_track.h"
#include "stream.h"

namespace tideline::camera {
namespace {

// Enough for a stream of the largest pictures, and not for one that is made to fill the memory.
constexpr rlim_t kMemoryMost = rlim_t{4} << 30;
// A camera that was read for so long is asked again at once when it stops.
constexpr std::chrono::seconds kGoodTime{10};
// A camera may grant RTSP over TCP and send nothing. After so many such attempts in a row, UDP is asked for first.
constexpr int kMuteBeforeUdp = 2;

void guard() {
  std::signal(SIGPIPE, SIG_IGN);
  // The password would be in it.
  const rlimit none{0, 0};
  ::setrlimit(RLIMIT_CORE, &none);
  const rlimit memory{kMemoryMost, kMemoryMost};
  // A sanitizer's shadow memory counts as data.
  if (::dlsym(RTLD_DEFAULT, "__sanitizer_print_stack_trace") == nullptr) ::setrlimit(RLIMIT_DATA, &memory);
  // Cameras are near, and a proxy would learn their passwords.
  ::unsetenv("http_proxy");
  av_log_set_level(AV_LOG_QUIET);
}

int sample(const CameraSettings& settings, Orders& orders, std::size_t frames) {
  Teller teller;
  Hardware hardware(settings.hwaccel, teller);
  Stillness stillness(settings.timeout);
  KeyCheck key_check(orders.key_rule(), settings.address, teller);
  Session session(settings, AddressKind::kFile, teller, orders, hardware, stillness, key_check, settings.timeout);
  if (const End end = sample_stream(session, frames); !end.why.empty()) teller.trouble(end.why);
  teller.end();
  return EXIT_SUCCESS;
}

End read_source(Session& session, RtspTransport transport) {
  if (session.kind() == AddressKind::kAlsa) return read_microphone(session);
  if (session.settings().sound) return read_sound_track(session, transport);
  return session.kind() == AddressKind::kHttp ? read_http(session) : read_stream(session, transport);
}

int run(const CameraSettings& settings, Orders& orders) {
  Teller teller;
  Hardware hardware(settings.hwaccel, teller);
  Stillness stillness(settings.timeout);
  KeyCheck key_check(orders.key_rule(), settings.address, teller);
  if (key_check.is_required()) check_ffmpeg_servers(key_check);
  StartTimeout start_timeout(settings.timeout);
  Backoff backoff(limits::kReconnectDelayMin, limits::kReconnectDelayMax);
  AddressKind kind = address_kind(settings.address);
  if (kind == AddressKind::kNone) kind = AddressKind::kFile;
  for (int mute = 0;;) {
    Session session(settings, kind, teller, orders, hardware, stillness, key_check, start_timeout.get());
    stillness.start(session.started());
    const RtspTransport transport = mute == kMuteBeforeUdp ? RtspTransport::kUdp : RtspTransport::kTcp;
    const End end = read_source(session, transport);
    if (const std::optional<Sha256> refused = key_check.take_refused()) {
      teller.other_key(*refused);
      return EXIT_SUCCESS;
    }
    if (end.kind == End::Kind::kLoginRefused) {
      teller.trouble(end.why, Message::kLogin);
      return EXIT_SUCCESS;
    }
    if (!end.why.empty()) teller.trouble(end.why, end.kind == End::Kind::kTimedOut ? Message::kTimeout : Message::kError);
    if (end.kind == End::Kind::kOver) {
      teller.end();
      return EXIT_SUCCESS;
    }
    if (const auto& first = session.first_frame())
      start_timeout.started_after(*first - session.started());
    else if (end.kind == End::Kind::kTimedOut)
      start_timeout.expired();
    mute = end.is_mute ? (mute + 1) % (kMuteBeforeUdp + 1) : 0;
    if (session.last_frame() > session.started() + kGoodTime) backoff.reset();
    if (end.kind != End::Kind::kStill)
      session.sleep_until(std::chrono::steady_clock::now() +
                          std::max<std::chrono::milliseconds>(backoff.next(), end.retry_after));
  }
}

}  // namespace
}  // namespace tideline::camera

int main(int argc, char** argv) {
  using namespace tideline::camera;
  if (argc == 2 && std::string_view(argv[1]) == "--decode") {
    guard();
    return decode_pieces();
  }
  if (argc == 2 && std::string_view(argv[1]) == "--code") {
    guard();
    return code_scaled_video();
  }
  const std::size_t sampled = argc == 3 && std::string_view(argv[1]) == "--sample" ? std::strtoull(argv[2], nullptr, 10) : 0;
  if ((argc > 1 && sampled == 0) || ::isatty(STDIN_FILENO)) {
    if (argc == 2 && std::string_view(argv[1]) == "--version") {
      std::printf("tideline-camera %s\n", tideline::version());
      return EXIT_SUCCESS;
    }
    std::fputs("tideline-camera is started by `tideline`, for each camera that it reads or whose video it decodes\n", stderr);
    return 2;
  }
  guard();
  Orders orders;
  const auto settings = orders.read_settings();
  if (!settings) {
    fmt::print(stderr, "tideline-camera: {}\n", settings.error().message);
    return 2;
  }
  try {
    return sampled > 0 ? sample(*settings, orders, sampled) : run(*settings, orders);
  } catch (const std::exception& error) {
    fmt::print(stderr, "tideline-camera: {}\n", error.what());
    return EXIT_FAILURE;
  }
}
