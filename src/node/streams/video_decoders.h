// VideoDecoders: makes pictures of what came instead of them (core/codec/video.h) for a node: a decoder of cameras' video for
// each connection that brings some (runtime/camera/video_decoder.h), and the node's own cameras for those that name one.
#pragma once

#include <mutex>
#include <optional>

#include "node/daemon/video.h"
#include "node/streams/camera_pictures.h"

namespace tideline::streams {

class VideoDecoders final : public NodeVideo {
 public:
  // `cameras`: null for a node without any; must outlive this.
  explicit VideoDecoders(CameraPictures* cameras = nullptr) : cameras_(cameras) {}
  // Looks once, when somebody first asks.
  Status check(const Codec& codec) override;
  std::unique_ptr<ConnectionVideo> open(const Status& source_access) override;

 private:
  CameraPictures* const cameras_;
  std::mutex mutex_;
  std::optional<Status> checked_;  // guarded by mutex_
};

}  // namespace tideline::streams
