#include "hardware.h"

#include <array>

#include <fmt/format.h>

namespace tideline::camera {
namespace {

// The first key frame of a connection may be incomplete.
constexpr int kHardwareFailuresMax = 3;

std::string text_of(int error) {
  std::array<char, AV_ERROR_MAX_STRING_SIZE> text{};
  av_strerror(error, text.data(), text.size());
  return text.data();
}

AVPixelFormat device_format_of(const AVCodec& codec, AVHWDeviceType type) {
  for (int i = 0; const AVCodecHWConfig* config = avcodec_get_hw_config(&codec, i); ++i)
    if (config->device_type == type && (config->methods & AV_CODEC_HW_CONFIG_METHOD_HW_DEVICE_CTX) != 0) return config->pix_fmt;
  return AV_PIX_FMT_NONE;
}

}  // namespace

void Hardware::attach(AVCodecContext& decoder, const AVCodec& codec) {
  if (setting_.empty()) return;
  const std::size_t colon = setting_.find(':');
  const AVHWDeviceType type = av_hwdevice_find_type_by_name(setting_.substr(0, colon).c_str());
  format_ = device_format_of(codec, type);
  if (format_ == AV_PIX_FMT_NONE) return give_up(fmt::format("this build of FFmpeg has no such decoder for {}", codec.name));
  if (!device_) {
    AVBufferRef* made = nullptr;
    const char* name = colon == std::string::npos ? nullptr : setting_.c_str() + colon + 1;
    if (const int error = av_hwdevice_ctx_create(&made, type, name, nullptr, 0); error < 0)
      return give_up(fmt::format("the device cannot be opened ({}); check its driver and permissions", text_of(error)));
    device_.reset(made);
  }
  decoder.hw_device_ctx = av_buffer_ref(device_.get());
  decoder.opaque = this;
  decoder.get_format = choose_format;
}

// FFmpeg asks again without the device's format if the device refuses the stream.
AVPixelFormat Hardware::choose_format(AVCodecContext* decoder, const AVPixelFormat* formats) {
  auto& self = *static_cast<Hardware*>(decoder->opaque);
  AVPixelFormat software = AV_PIX_FMT_NONE;
  for (; *formats != AV_PIX_FMT_NONE; ++formats) {
    if (*formats == self.format_ && !self.setting_.empty()) return *formats;
    if (software == AV_PIX_FMT_NONE && (av_pix_fmt_desc_get(*formats)->flags & AV_PIX_FMT_FLAG_HWACCEL) == 0) software = *formats;
  }
  self.give_up("the device does not support this video's profile or size");
  return software;
}

const AVFrame* Hardware::download(const AVFrame& frame) {
  if (frame.hw_frames_ctx == nullptr) return &frame;
  downloaded_.reset(av_frame_alloc());
  int error = downloaded_ ? av_hwframe_transfer_data(downloaded_.get(), &frame, 0) : AVERROR(ENOMEM);
  if (error >= 0) error = av_frame_copy_props(downloaded_.get(), &frame);
  if (error >= 0) return downloaded_.get();
  give_up(fmt::format("the device does not return its frames ({})", text_of(error)));
  return nullptr;
}

void Hardware::key_frame_failed() {
  if (!setting_.empty() && !downloaded_ && ++failures_ >= kHardwareFailuresMax) give_up("the device decodes no frame");
}

void Hardware::give_up(std::string_view why) {
  if (setting_.empty()) return;
  teller_.note(fmt::format("hwaccel {} is not used, decoding in software: {}", std::exchange(setting_, {}), why));
}

}  // namespace tideline::camera
