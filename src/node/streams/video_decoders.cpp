#include "node/streams/video_decoders.h"

#include "core/base/error_reason.h"
#include "core/codec/video.h"
#include "runtime/camera/video_decoder.h"
#include "runtime/camera/video_piece.h"

namespace tideline::streams {
namespace {

class OneConnection final : public ConnectionVideo {
 public:
  OneConnection(CameraPictures* cameras, Status source_access) : cameras_(cameras), source_access_(std::move(source_access)) {}
  Result<std::optional<std::string>> picture(std::span<const std::byte> bytes, SteadyTime deadline,
                                             const CancelToken& cancel) override {
    const std::string_view piece(reinterpret_cast<const char*>(bytes.data()), bytes.size());
    if (cameras_ != nullptr && camera::is_camera_moment(piece)) {
      TIDELINE_CHECK_OK(source_access_);
      TIDELINE_TRY(const camera::CameraMoment moment, camera::parse_camera_moment(piece));
      TIDELINE_TRY(const auto shown, cameras_->picture(moment, deadline, cancel));
      return std::optional(*shown);
    }
    if (!camera::is_video_piece(piece)) return std::optional<std::string>();
    TIDELINE_TRY(std::string made, decoder_.picture(piece, deadline, cancel));
    return std::optional(std::move(made));
  }

 private:
  CameraPictures* const cameras_;
  const Status source_access_;
  camera::VideoDecoder decoder_;
};

}  // namespace

Status VideoDecoders::check(const Codec& codec) {
  if (codec == kOwnCamera) {
    if (cameras_ != nullptr) return {};
    return Error{ErrorCode::kUnsupported, "this node reads no cameras: start it with --cameras FILE",
                 ErrorReason::kMissingFeature};
  }
  const std::lock_guard lock(mutex_);
  if (!checked_) checked_ = camera::VideoDecoder::check();
  return *checked_;
}

std::unique_ptr<ConnectionVideo> VideoDecoders::open(const Status& source_access) {
  return std::make_unique<OneConnection>(cameras_, source_access);
}

}  // namespace tideline::streams
