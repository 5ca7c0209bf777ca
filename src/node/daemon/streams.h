// NodeStreams: what a node asks of whoever keeps its streams up (src/node/streams): cameras that are read and answered here, also
// while nobody calls. The daemon itself knows nothing of cameras. Thread-safe.
//
// `caller` is the authenticated name of whoever asks, and empty on plain TCP, where it may use every stream. A stream of another
// identity cannot be started or ended (kPermissionDenied), is not listed, and reads as one that does not exist.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "core/base/error_reason.h"
#include "net/wire/stream_messages.h"

namespace tideline {

// The answer to a question for one of its cameras.
inline Error reads_no_cameras(const std::string& camera) {
  return {
      ErrorCode::kUnsupported,
      "it reads no cameras: name '" + camera + "' in a file on that node and start it there with `tideline node --cameras FILE`",
      ErrorReason::kMissingFeature};
}

class NodeStreams {
 public:
  virtual ~NodeStreams() = default;

  // Begins the stream, or changes the one that has this id; `inputs` are its tensors' bytes. Returns when its plan is installed.
  // After an error everything is as it was.
  virtual Status start(const wire::StartStream& stream, std::span<const std::byte> inputs, const std::string& caller) = 0;
  virtual Status end(const wire::EndStream& stream, const std::string& caller) = 0;

  struct Reading {
    wire::StreamNews news;
    std::vector<std::string> payload;  // of the answers in the news, one each
  };
  // Waits for an answer as long as the question says, or until `is_over`, which is asked several times a second.
  virtual Reading read(const wire::ReadStreams& wanted, const std::function<bool()>& is_over, const std::string& caller) = 0;

  struct Figures {
    std::uint32_t streams = 0;
    std::vector<wire::NodeStatus::CameraAway> away;
  };
  virtual Figures figures() const = 0;
};

}  // namespace tideline
