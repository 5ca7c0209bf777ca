#include "trouble.h"

#include <algorithm>
#include <array>
#include <cerrno>

#include <fmt/format.h>
#include <netdb.h>

#include "core/base/address_parts.h"

namespace tideline::camera {
namespace {

// A longer Retry-After would hide a camera that is back.
constexpr std::chrono::seconds kRetryAfterMax{600};
constexpr const char* kNoSuchHost = "host name not found";
constexpr const char* kStreamEnded = "the camera has ended the stream";

// FFmpeg has one number for "no such host" and for what breaks later.
bool is_known_host(std::string_view address) {
  std::string_view host = address_parts(address).rest;
  host = host.substr(0, host.find_first_of("/?#"));
  host = host.starts_with('[') ? host.substr(1, host.find(']') - 1) : host.substr(0, host.find(':'));
  addrinfo* found = nullptr;
  const int failed = ::getaddrinfo(std::string(host).c_str(), nullptr, nullptr, &found);
  if (found != nullptr) ::freeaddrinfo(found);
  return failed == 0;
}

bool has_user(const Session& session) { return !address_parts(session.settings().address).credentials.empty(); }

End::Kind failure_kind(const Session& session, bool is_unauthorised) {
  return is_unauthorised && has_user(session) ? End::Kind::kLoginRefused : End::Kind::kFailed;
}

// Of HTTP and RTSP, which share their status codes.
std::string status_sentence(const Session& session, int status) {
  switch (status) {
    case 401:
      return has_user(session) ? "the camera refuses this user and password"
                               : "the camera requires a user and a password: write USER:PASSWORD@HOST in its address";
    case 403: return "the camera denies access to this user";
    case 404: return "the camera has no stream at this path; see its manual or web interface";
    case 429: return "the camera gets too many requests (status 429): lower the rate";
    case 453:
    case 503: return fmt::format("the camera is busy or has too many clients (status {})", status);
    case 461: return "the camera sends its video neither over TCP nor over UDP (status 461)";
    default:
      return fmt::format("the camera {} (status {})", status >= 500 ? "reports an internal error" : "refuses the request",
                         status);
  }
}

// Empty where the sentence for video fits sound too.
std::string sound_sentence(const Session& session, int error) {
  const bool is_file = session.kind() == AddressKind::kFile;
  switch (error) {
    case AVERROR_HTTP_UNAUTHORIZED: return status_sentence(session, 401);
    case AVERROR_DECODER_NOT_FOUND:
      return is_file ? "no decoder is available for its sound"
                     : "no decoder is available for its sound: set the camera's audio to G.711 or AAC";
    case AVERROR_STREAM_NOT_FOUND:
      return is_file ? "this file has no audio track" : "the stream has no audio track: enable audio in the camera's settings";
    default: return {};
  }
}

std::string ffmpeg_sentence(const Session& session, int error) {
  const bool is_sound = session.settings().sound;
  if (std::string sentence = is_sound ? sound_sentence(session, error) : ""; !sentence.empty()) return sentence;
  switch (error) {
    case AVERROR_HTTP_UNAUTHORIZED:
      // FFmpeg only opens an http address after libcurl has logged in there.
      if (session.kind() != AddressKind::kHttp) return status_sentence(session, 401);
      return "video over HTTP supports digest authentication with MD5 only: set the camera's digest algorithm to MD5";
    case AVERROR_HTTP_FORBIDDEN: return status_sentence(session, 403);
    case AVERROR_HTTP_NOT_FOUND: return status_sentence(session, 404);
    case AVERROR_HTTP_BAD_REQUEST: return status_sentence(session, 400);
    case AVERROR_HTTP_OTHER_4XX: return "the camera refuses the request (status 4xx)";
    case AVERROR_HTTP_SERVER_ERROR: return "the camera is busy or reports an internal error (status 5xx)";
    case AVERROR(ECONNREFUSED): return "connection refused: check that the camera is on and the port is right";
    case AVERROR(EHOSTUNREACH):
    case AVERROR(ENETUNREACH): return "no route to host: check that the camera is on and in this network";
    case AVERROR(ETIMEDOUT): return "the camera does not respond";
    case AVERROR(ENOENT): return "no such device or file";
    case AVERROR(EACCES): return "permission denied";
    case AVERROR(EBUSY): return "the device is in use by another program";
    case AVERROR_DECODER_NOT_FOUND: return "no decoder is available for its video: set the camera to H.264";
    case AVERROR_STREAM_NOT_FOUND: return "the stream contains no video";
    default: break;
  }
  if (session.first_frame()) return kStreamEnded;
  const bool is_remote = session.kind() == AddressKind::kRtsp || session.kind() == AddressKind::kHttp;
  if (error == AVERROR(EIO) && is_remote && !is_known_host(session.settings().address)) return kNoSuchHost;
  if (session.settings().address.find(".m3u8") != std::string::npos)
    return "HLS playlists are not supported: use the camera's RTSP address, or restream it as RTSP or MPEG-TS";
  std::array<char, AV_ERROR_MAX_STRING_SIZE> said{};
  av_strerror(error, said.data(), said.size());
  return fmt::format("expected {}, found something else ({})", is_sound ? "sound" : "video or images from the camera",
                     said.data());
}

std::string http_sentence(const Session& session, const http_client::Client& request) {
  using enum http_client::Failure;
  switch (request.failure()) {
    case kUnknownHost: return kNoSuchHost;
    case kCannotConnect:
      if (const int error = request.system_error(); error == EHOSTUNREACH || error == ENETUNREACH || error == ETIMEDOUT)
        return ffmpeg_sentence(session, AVERROR(error));
      return ffmpeg_sentence(session, AVERROR(ECONNREFUSED));
    case kRedirectLoop: return "the camera redirects in a loop";
    case kNotHttp:
      return request.status() / 100 == 3 ? "the camera redirects to an address that is neither http nor https"
                                         : "the camera's response is not HTTP: check the scheme and the port";
    case kHandshake: return "the TLS handshake failed: does the camera serve https on this port?";
    case kClosed: return "the camera closed the connection without a response";
    default: return fmt::format("the request failed ({})", request.reason());
  }
}

}  // namespace

End end_of(const Session& session, int error, const RtspReply& reply) {
  if (const auto& timeout = session.timeout()) return *timeout;
  if (session.kind() == AddressKind::kFile) {
    if (session.first_frame()) return {"", End::Kind::kOver};
    const char* const empty = session.settings().sound ? "this file contains no sound" : "this file contains no video frames";
    return {error == AVERROR_EOF ? empty : ffmpeg_sentence(session, error), End::Kind::kOver};
  }
  if (reply.status == 401 && !reply.digest.empty() && has_user(session))
    return {
        fmt::format("the camera asks for digest authentication with {}, which is not supported for RTSP: set the camera's RTSP "
                    "digest algorithm to MD5 only",
                    reply.digest)};
  return {reply.status >= 400 ? status_sentence(session, reply.status) : ffmpeg_sentence(session, error),
          failure_kind(session, reply.status == 401 || error == AVERROR_HTTP_UNAUTHORIZED)};
}

End end_of(const Session& session, const http_client::Client& request) {
  const int status = request.status();
  if (request.failure() != http_client::Failure::kNone && status < 400) return {http_sentence(session, request)};
  if (status == 401 && request.wants_other_login())
    return {"the camera offers no supported login method: set its authentication to digest or basic"};
  std::string why = status_sentence(session, status);
  if (status == 401 && request.was_redirected())
    why += "; it redirects, and the password is not sent to another host, port or scheme: use the address that it redirects to";
  return {why, failure_kind(session, status == 401), std::min(request.retry_after(), kRetryAfterMax)};
}

std::string unusable_picture(const Error& error) { return fmt::format("the camera's frames are unusable: {}", error.message); }

}  // namespace tideline::camera
