// NodeVideo: what a node asks of whoever makes pictures of what came by core/codec/video.h (src/node/streams/video_decoders.h).
// The daemon itself knows neither FFmpeg nor cameras.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "core/codec/codec.h"

namespace tideline {

// Of the requests of one connection, in the order in which they come. One thread at a time.
class ConnectionVideo {
 public:
  virtual ~ConnectionVideo() = default;
  // What came over a hop with core/codec/video.h, as the file of a picture; nothing when it is one already. An error costs the
  // request, and those behind it that build on its frames.
  virtual Result<std::optional<std::string>> picture(std::span<const std::byte> bytes, SteadyTime deadline,
                                                     const CancelToken& cancel) = 0;
};

// Thread-safe.
class NodeVideo {
 public:
  virtual ~NodeVideo() = default;
  // kUnsupported: this node makes no pictures of that, and why. REQUIRES: is_of_camera(codec).
  virtual Status check(const Codec& codec) = 0;
  // `source_access`: the error for a request that names one of the node's cameras, unless it is good.
  virtual std::unique_ptr<ConnectionVideo> open(const Status& source_access) = 0;
};

}  // namespace tideline
