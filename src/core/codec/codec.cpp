#include "core/codec/codec.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "core/codec/entropy_coded.h"
#include "core/codec/video.h"

namespace tideline {
namespace {

constexpr std::array<NamedCodec, 13> kCodecs{{
    {"raw", {Scheme::kRaw, Packing::kNone}},
    {"raw+lz4", {Scheme::kRaw, Packing::kLz4}},
    {"raw+zstd", {Scheme::kRaw, Packing::kZstd}},
    {"fp16", {Scheme::kFloat16, Packing::kNone}},
    {"fp16+lz4", {Scheme::kFloat16, Packing::kLz4}},
    {"fp16+zstd", {Scheme::kFloat16, Packing::kZstd}},
    {"int8", {Scheme::kInt8, Packing::kNone}},
    {"int8+lz4", {Scheme::kInt8, Packing::kLz4}},
    {"int8+zstd", {Scheme::kInt8, Packing::kZstd}},
    {"int8c", {Scheme::kInt8PerChannel, Packing::kNone}},
    {"int8c+lz4", {Scheme::kInt8PerChannel, Packing::kLz4}},
    {"int8c+zstd", {Scheme::kInt8PerChannel, Packing::kZstd}},
    {kRangeCodec, {Scheme::kRaw, Packing::kRange}},
}};
constexpr std::array<NamedCodec, 3> kCameraCodecs{{{"video", kVideo}, {"key-frames", kKeyFrames}, {"camera", kOwnCamera}}};
static_assert(kCodecs.size() <= limits::kCodecsMax);
static_assert(std::all_of(kCodecs.begin(), kCodecs.end(),
                          [](const NamedCodec& codec) { return codec.name.size() <= limits::kCodecNameBytesMax; }));

constexpr std::size_t kJpegQualityMax = 100;

std::vector<std::string> numbered_names(std::string_view prefix, std::size_t first, std::size_t last) {
  std::vector<std::string> names;
  for (std::size_t number = first; number <= last; ++number) names.push_back(fmt::format("{}{}", prefix, number));
  return names;
}

// [quality - 1]
const std::vector<std::string>& jpeg_names() {
  static const std::vector<std::string> names = numbered_names("jpeg:", 1, kJpegQualityMax);
  return names;
}

bool is_valid_jpeg(const Codec& codec) {
  return codec.scheme == Scheme::kJpeg && codec.packing == Packing::kNone && codec.quality >= 1 &&
         codec.quality <= kJpegQualityMax;
}

// [rate factor - 1]
const std::vector<std::string>& video_names() {
  static const std::vector<std::string> names = numbered_names("h264:", 1, kRateFactorMax);
  return names;
}

// [quantiser - kQuantiserMin]
const std::vector<std::string>& quantiser_names() {
  static const std::vector<std::string> names = numbered_names("h264:qp", kQuantiserMin, kQuantiserMax);
  return names;
}

Result<Codec> find_scaled_video(std::string_view name) {
  if (const auto found = std::ranges::find(quantiser_names(), name); found != quantiser_names().end())
    return quantised_video(static_cast<std::uint8_t>(found - quantiser_names().begin() + kQuantiserMin));
  const auto found = std::ranges::find(video_names(), name);
  if (found == video_names().end())
    return Error{ErrorCode::kUnsupported,
                 fmt::format("'{}': expected h264:CRF with a rate factor from 1 (best) to {}, such as h264:23, "
                             "or h264:qpN with a quantiser from {} (best) to {}, such as h264:qp32",
                             printable(name), kRateFactorMax, kQuantiserMin, kQuantiserMax)};
  return Codec{.scheme = kScaledVideo, .quality = static_cast<std::uint8_t>(found - video_names().begin() + 1)};
}

Result<Codec> find_jpeg(std::string_view name) {
  const auto found = std::find(jpeg_names().begin(), jpeg_names().end(), name);
  if (found == jpeg_names().end())
    return Error{ErrorCode::kUnsupported, fmt::format("'{}': expected jpeg:QUALITY with a quality from 1 to {}, such as {}",
                                                      printable(name), kJpegQualityMax, kDefaultJpegCodec)};
  return Codec{.scheme = Scheme::kJpeg, .quality = static_cast<std::uint8_t>(found - jpeg_names().begin() + 1)};
}

}  // namespace

std::span<const NamedCodec> codecs() { return kCodecs; }

Result<Codec> find_codec(std::string_view name) {
  if (name.starts_with("jpeg")) return find_jpeg(name);
  if (names_scaled_video(name))
    return Error{ErrorCode::kUnsupported,
                 "h264 cannot be measured on one sample: use it with `run --codec`, or measure it with `plan --max-loss`"};
  std::vector<std::string_view> names;
  for (const NamedCodec& known : kCodecs) {
    if (known.name == name) return known.codec;
    names.push_back(known.name);
  }
  return Error{ErrorCode::kUnsupported,
               fmt::format("there is no codec '{}'; there are {}, jpeg:QUALITY", printable(name), fmt::join(names, ", "))};
}

Result<Codec> find_hop_codec(std::string_view name) {
  for (const NamedCodec& known : kCameraCodecs)
    if (known.name == name) return known.codec;
  return names_scaled_video(name) ? find_scaled_video(name) : find_codec(name);
}

std::string_view name_of(const Codec& codec) {
  if (is_valid_jpeg(codec)) return jpeg_names()[codec.quality - 1U];
  if (quantiser_of(codec) != 0) return quantiser_names()[std::size_t{quantiser_of(codec)} - kQuantiserMin];
  if (is_scaled_video(codec)) return video_names()[codec.quality - 1U];
  for (const std::span<const NamedCodec> list : {codecs(), std::span<const NamedCodec>(kCameraCodecs)})
    for (const NamedCodec& known : list)
      if (known.codec == codec) return known.name;
  return "unknown";
}

bool is_known(const Codec& codec) {
  return is_valid_jpeg(codec) ||
         std::any_of(kCodecs.begin(), kCodecs.end(), [&](const NamedCodec& known) { return known.codec == codec; });
}

bool may_become(const Codec& codec, const Codec& used) {
  const bool scheme = (used.scheme == codec.scheme && used.quality == codec.quality) || used.scheme == Scheme::kRaw ||
                      (used.scheme == Scheme::kInt8 && codec.scheme == Scheme::kInt8PerChannel);
  return scheme && (used.packing == codec.packing || used.packing == Packing::kNone);
}

}  // namespace tideline
