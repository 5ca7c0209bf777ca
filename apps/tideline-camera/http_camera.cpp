#include "http_camera.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include <fmt/format.h>

#include "core/base/address_parts.h"
#include "core/base/characters.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/http_client/client.h"
#include "core/platform/wall_time.h"
#include "picture.h"
#include "runtime/camera/frame_cutter.h"
#include "stream.h"
#include "trouble.h"

namespace tideline::camera {
namespace {

constexpr double kSnapshotRateHz = 1;
constexpr std::chrono::milliseconds kReadWait{100};
// Enough of a body to tell what it is.
constexpr std::size_t kSniffBytes = 64;

enum class Body : std::uint8_t { kSnapshot, kMotionJpeg, kPage, kVideo };

// The bytes count for more than the type, which cameras often get wrong.
Body classify(std::string_view type, std::string_view start) {
  start.remove_prefix(std::min(start.find_first_not_of(std::string_view("\0\r\n\t ", 5)), start.size()));
  const bool is_picture = start.starts_with("\xff\xd8\xff") || start.starts_with("\x89PNG");
  if (type.starts_with("multipart/") || start.starts_with("--") || lower_case(start).starts_with("content-"))
    return Body::kMotionJpeg;
  if (is_picture) return type.starts_with("video/") ? Body::kMotionJpeg : Body::kSnapshot;
  if (type.starts_with("text/html")) return Body::kPage;
  return type.starts_with("image/") || start.empty() ? Body::kSnapshot : Body::kVideo;
}

// libcurl refuses spaces, which camera paths have now and then.
std::string with_escaped_spaces(const std::string& url) {
  std::string escaped;
  for (const char each : url) escaped += each == ' ' ? std::string_view("%20") : std::string_view(&each, 1);
  return escaped;
}

class HttpCamera {
 public:
  explicit HttpCamera(Session& session)
      : session_(session), url_(with_escaped_spaces(url_of(session.settings().address))), pace_(session.settings().rate_hz) {}

  End read() {
    const double rate_hz = session_.settings().rate_hz > 0 ? session_.settings().rate_hz : kSnapshotRateHz;
    const auto interval = std::chrono::duration_cast<SteadyTime::duration>(std::chrono::duration<double>(1 / rate_hz));
    for (SteadyTime due = std::chrono::steady_clock::now();;) {
      if (auto end = request()) return std::move(*end);
      if (is_video_) return read_stream(session_, RtspTransport::kTcp);
      due = std::max(due + interval, std::chrono::steady_clock::now());
      session_.sleep_until(due);
      session_.progress();
    }
  }

 private:
  // Nothing: the attempt goes on.
  std::optional<End> request() {
    http_client::Settings settings{.user_agent = "Tideline", .is_camera = true};
    if (session_.key_check().is_required())
      settings.accepts_server = [&](const std::vector<std::string>& chain) { return session_.key_check().accepts(chain); };
    http_client::Client request(std::move(settings));
    // Small cameras serve one connection at a time, and some end a body only by closing it.
    request.start({.url = url_, .headers = {"Connection: close"}});
    std::string start;
    while (start.size() < kSniffBytes && !request.is_done()) {
      if (session_.has_timed_out()) return session_.timeout();
      start += request.read(kReadWait);
      if (!start.empty() && !request.is_success()) break;
    }
    if (!request.is_success() || (start.empty() && request.failure() != http_client::Failure::kNone))
      return end_of(session_, request);
    session_.progress();
    const std::string type = lower_case(request.header("Content-Type"));
    const Body body = classify(type, start);
    if (body == Body::kMotionJpeg) return read_motion_jpeg(request, start);
    if (body == Body::kSnapshot) return read_snapshot(request, start);
    const std::string why = body == Body::kPage
                                ? "the camera returned a web page instead of images: check the path, user and password"
                            : type.empty() ? std::string("expected a JPEG or a PNG, found other data without a Content-Type")
                                           : fmt::format("expected a JPEG or a PNG, found '{}'", printable(type));
    // Among snapshots, one wrong answer costs that snapshot only.
    if (session_.first_frame())
      session_.reject(why);
    else if (body == Body::kPage)
      return End{why};
    else
      is_video_ = true;
    return std::nullopt;
  }

  // Passes the frames and the damage in the body to `use` until that returns false, the body ends or the session times out.
  template <typename Use>
  void scan(http_client::Client& request, std::string bytes, const Use& use) {
    FrameCutter cutter(limits::kImageFileBytesMax);
    for (SteadyTime heard = std::chrono::steady_clock::now(); !session_.has_timed_out(); bytes = request.read(kReadWait)) {
      const SteadyTime now = std::chrono::steady_clock::now();
      if (!bytes.empty()) {
        heard = now;
        session_.progress();
        cutter.add(bytes);
      }
      if (now - heard >= kReadWait) cutter.pause();
      if (request.is_done()) cutter.end();
      while (auto cut = cutter.next())
        if (!use(std::move(*cut))) return;
      if (request.is_done()) return;
    }
  }

  // The JPEG that was delivered.
  std::optional<std::string> deliver(FrameCutter::Cut cut, std::int64_t taken_ms) {
    auto jpeg = cut.damage.empty() ? complete_jpeg(std::move(cut.frame), {}) : Error{ErrorCode::kCorrupt, std::move(cut.damage)};
    if (!jpeg) {
      session_.reject(unusable_picture(jpeg.error()));
      return std::nullopt;
    }
    session_.hardware().give_up(kSendsJpegs);
    session_.teller().frame(*jpeg, taken_ms);
    session_.delivered();
    return std::move(*jpeg);
  }

  // A complete image is accepted however the response ends. Trailing bytes are not read.
  std::optional<End> read_snapshot(http_client::Client& request, const std::string& start) {
    const std::int64_t taken_ms = wall_ms();
    bool has_cut = false;
    scan(request, start, [&](FrameCutter::Cut cut) {
      has_cut = true;
      return !deliver(std::move(cut), taken_ms);
    });
    if (!has_cut && !session_.timeout())
      session_.reject(start.empty() ? "the camera returned an empty body" : "the camera returned neither a JPEG nor a PNG");
    return session_.timeout();
  }

  std::optional<End> read_motion_jpeg(http_client::Client& request, const std::string& start) {
    std::uint64_t frames = 0;
    bool is_still = false;
    scan(request, start, [&](FrameCutter::Cut cut) {
      const SteadyTime now = std::chrono::steady_clock::now();
      const double seconds = std::chrono::duration<double>(now.time_since_epoch()).count();
      if (cut.damage.empty()) ++frames;
      if (cut.damage.empty() && pace_.is_early(seconds)) return true;
      if (const auto jpeg = deliver(std::move(cut), wall_ms())) {
        (void)pace_.wants(seconds);
        is_still = !session_.stillness().is_alive(*jpeg, now);
      }
      return !is_still;
    });
    if (is_still) return End{"", End::Kind::kStill};
    // Some cameras wrap each snapshot in a multipart body.
    if (session_.timeout() || frames == 1) return session_.timeout();
    return End{frames > 0 ? "the camera has ended the stream" : "the camera has ended its stream without a JPEG"};
  }

  Session& session_;
  const std::string url_;
  Pace pace_;
  bool is_video_ = false;
};

}  // namespace

End read_http(Session& session) { return HttpCamera(session).read(); }

}  // namespace tideline::camera
