#include "runtime/camera/video_decoder.h"

#include <fmt/format.h>

#include "core/base/error_reason.h"
#include "core/base/text.h"
#include "core/platform/process.h"
#include "runtime/camera/program.h"
#include "runtime/camera/video_piece.h"

namespace tideline::camera {
namespace {

constexpr std::chrono::seconds kStart{10};

}  // namespace

Status VideoDecoder::check() {
  TIDELINE_TRY(const std::string program, camera_program());
  const auto said = run_program({program, "--version"}, std::chrono::steady_clock::now() + kStart);
  if (said) return {};
  return Error{ErrorCode::kUnsupported, kNeedsLibraries, ErrorReason::kMissingFeature};
}

Result<std::string> VideoDecoder::picture(std::string_view piece, SteadyTime deadline, const CancelToken& cancel) {
  // Before anything starts for it.
  TIDELINE_TRY(const VideoPiece checked, parse_video_piece(piece));
  const Error lost{ErrorCode::kOverloaded, "earlier frames are missing: decoding resumes at the next key frame"};
  if (!checked.begins_anew && next_ != checked.first) return lost;
  next_.reset();
  TIDELINE_TRY(Message reply, program_.ask({}, piece, deadline, cancel));
  const bool is_scaled = reply.kind == Message::Kind::kScaled;
  if (!is_scaled && reply.kind != Message::Kind::kFrame) return Error{ErrorCode::kCorrupt, printable(reply.bytes)};
  next_ = checked.first + checked.frames.size();
  if (is_scaled) return *scaled_frame_in(std::move(reply.bytes)).png;
  return std::move(reply.bytes);
}

}  // namespace tideline::camera
