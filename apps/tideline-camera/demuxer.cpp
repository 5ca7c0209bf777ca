#include "demuxer.h"

#include <string>
#include <utility>

#include <dlfcn.h>
#include <fmt/format.h>

#include "core/base/address_parts.h"
#include "ffmpeg_tls.h"
#include "rtsp_replies.h"
#include "trouble.h"

namespace tideline::camera {
namespace {

using Opened = std::variant<Owned<AVFormatContext>, End>;

// Those that hold video themselves: playlists would make us open other addresses and files.
constexpr const char* kFormats = "mov,matroska,avi,mpegts,mpeg,mpegvideo,flv,asf,ogg,h264,hevc,m4v,mjpeg,mpjpeg,jpeg_pipe";
constexpr const char* kSoundFormats = "mov,matroska,avi,mpegts,mpeg,flv,asf,ogg,wav,w64,flac,mp3,aac,aiff";

// FFmpeg's devices are a library of their own with many others behind it, so only who has such a camera loads it. Its version is
// that of the formats.
const AVInputFormat* device_format() {
  static void* const library =
      ::dlopen(fmt::format("libavdevice.so.{}", LIBAVFORMAT_VERSION_MAJOR).c_str(), RTLD_NOW | RTLD_GLOBAL);
  if (library == nullptr) return nullptr;
  if (const auto add = reinterpret_cast<void (*)()>(::dlsym(library, "avdevice_register_all"))) add();
  return av_find_input_format("v4l2");
}

int open_input(Session& session, const std::string& url, const AVInputFormat* format, Options& options,
               Owned<AVFormatContext>& context) {
  AVFormatContext* made = avformat_alloc_context();
  if (made == nullptr) return AVERROR(ENOMEM);
  made->interrupt_callback = session.interrupt();
  const int error = avformat_open_input(&made, url.c_str(), format, options.get());
  context.reset(made);
  return error;
}

// The description says what comes. Probing the stream would cost its first frames.
Opened open_rtsp(Session& session, RtspTransport first) {
  const RtspReplies replies(session);
  Owned<AVFormatContext> context;
  const auto open_by = [&](RtspTransport transport) {
    Options options;
    // This is a set, of which FFmpeg tries UDP first unless told otherwise.
    options.set("rtsp_transport", "tcp+udp");
    if (transport == RtspTransport::kTcp) options.set("rtsp_flags", "prefer_tcp");
    options.set("allowed_media_types", session.settings().sound ? "audio" : "video");
    options.set("protocol_whitelist", "rtp,tcp,tls,udp");
    options.set("user_agent", "Tideline");
    return open_input(session, url_of(session.settings().address), nullptr, options, context);
  };
  const int error = open_by(first);
  if (error >= 0) return context;
  // FFmpeg then asks to play no track at all, which cameras refuse in their own ways.
  if (session.settings().sound && replies.lacks_audio()) return end_of(session, AVERROR_STREAM_NOT_FOUND);
  End end = end_of(session, error, replies.last());
  // FFmpeg's own fallback needs status 461. Cameras also refuse a transport with other statuses, or by granting another one.
  if (!replies.is_described() || error == AVERROR(EPROTONOSUPPORT) || session.timeout() || end.kind == End::Kind::kLoginRefused)
    return end;
  if (open_by(first == RtspTransport::kTcp ? RtspTransport::kUdp : RtspTransport::kTcp) >= 0) return context;
  return end;
}

Opened probe(Session& session, int error, Owned<AVFormatContext> context) {
  if (error >= 0) {
    session.progress();
    error = avformat_find_stream_info(context.get(), nullptr);
  }
  if (error < 0) return end_of(session, error);
  return context;
}

Opened open_device(Session& session) {
  const AVInputFormat* format = device_format();
  if (format == nullptr)
    return End{"reading a device needs FFmpeg's libavdevice, which is not installed: apt-get install ffmpeg"};
  Owned<AVFormatContext> context;
  Options jpeg, any;
  jpeg.set("input_format", "mjpeg");
  int error = open_input(session, session.settings().address, format, jpeg, context);
  if (error < 0) error = open_input(session, session.settings().address, format, any, context);
  return probe(session, error, std::move(context));
}

Opened open_container(Session& session) {
  const bool is_file = session.kind() == AddressKind::kFile;
  Options options;
  options.set("protocol_whitelist", is_file ? "file" : "http,https,tcp,tls");
  options.set("format_whitelist", session.settings().sound ? kSoundFormats : kFormats);
  if (session.settings().sound && !is_file) {
    // Sound that waits while FFmpeg probes loses its time of arrival. By default that is up to 5 s.
    options.set("max_probe_packets", "4");
    options.set("max_size", "1024");
    options.set("analyzeduration", "500000");
  }
  options.set("user_agent", "Tideline");
  Owned<AVFormatContext> context;
  const int error = open_input(session, is_file ? "file:" + session.settings().address : url_of(session.settings().address),
                               nullptr, options, context);
  return probe(session, error, std::move(context));
}

}  // namespace

Opened open_demuxer(Session& session, RtspTransport first) {
  if (session.key_check().is_required() && !can_check_ffmpeg_servers())
    return End{"a site checks the TLS key of this stream, which needs an FFmpeg that is built with GnuTLS, as Debian's is"};
  if (session.kind() == AddressKind::kDevice) return open_device(session);
  KeyCheck& check = session.key_check();
  const std::uint64_t accepted = check.accepted_count();
  Opened opened = session.kind() == AddressKind::kRtsp ? open_rtsp(session, first) : open_container(session);
  // FFmpeg does not say which server a connection is for, so all must have the camera's key.
  if (check.accepted_count() > accepted && check.take_refused())
    return End{"the camera redirects its stream to a server with another TLS key: use the address that it redirects to"};
  return opened;
}

}  // namespace tideline::camera
