// FrameFeed: frames that arrive by themselves, as inputs of a model. Several sources may share one; each frame goes to one of
// them. Thread-safe.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/units.h"
#include "core/endpoints/camera_load.h"
#include "core/series/reading_counts.h"
#include "core/series/sensor_watch.h"
#include "core/series/source_account.h"
#include "core/tensor/tensor.h"
#include "runtime/pipeline/frame_ticket.h"

namespace tideline {

namespace camera {
struct FrameVideo;  // runtime/camera/frame_video.h
}  // namespace camera

class RecurrentStates;

struct FedFrame {
  enum class Kind : std::uint8_t {
    kReplaceable,  // a newer frame may take its place
    kInOrder,      // it must be sent
    kVideo,        // the same, as a piece of video
    kThrottled,    // it must be sent, and its writer is blocked meanwhile: waiting for the rate is no latency
  };
  std::vector<Tensor> values;
  std::int64_t taken_ms = 0;  // when the camera took it, or when it arrived, since 1970
  SteadyTime arrived = {};
  Kind kind = Kind::kReplaceable;
  std::uint64_t replaced = 0;  // frames that it has replaced before anybody took them
  // Of a camera's frame that was scaled: the full-size JPEG or its head, and which of `values` holds the pixels, as a PNG.
  std::shared_ptr<const std::string> snapshot = nullptr;
  std::size_t scaled_value = 0;
  bool has_own_time = false;  // `taken_ms` comes from the data, and no waiting changes it
  // Of a window, as in FrameInfo.
  std::string source = {};
  std::uint64_t sequence = 0;
  bool follows_gap = false;
  bool is_time_estimated = false;
  std::string file = {};
  std::optional<double> position_ms = {};
  std::string id = {};
  std::shared_ptr<FrameTicket> ticket = nullptr;
  std::shared_ptr<const camera::FrameVideo> video = nullptr;  // as in FrameInfo
};

struct FrameCounts {
  std::uint64_t read = 0;
  std::uint64_t bad = 0;      // of them: damaged, or no input of the model
  std::uint64_t dropped = 0;  // by the feed's drop rule
  bool ended = false;
  std::string why;              // the last bad one is bad, or no more arrive; empty: neither
  bool is_away = false;         // no frames arrive, and `why` says why; the feed retries
  std::int64_t away_since = 0;  // ... the time of the last usable one, in ms since 1970
  camera::CameraLoad load = {};
  std::optional<series::ReadingCounts> readings = {};  // of a feed whose frames are windows of readings
  std::optional<SourceAccount> account = {};           // of a queue
  std::string spool_error = {};
};

class FrameFeed {
 public:
  virtual ~FrameFeed() = default;
  // The next frame. Nothing at the deadline, on `cancel`, or when the feed has ended.
  virtual std::optional<FedFrame> wait(SteadyTime deadline, const CancelToken& cancel) = 0;
  virtual FrameCounts counts() const = 0;
  // What its drop rule has dropped since the last call.
  virtual std::uint64_t take_dropped() { return 0; }
  // Every frame must be processed or counted as dropped. A camera's frame is instead replaced by the next one.
  virtual bool counts_every_frame() const { return false; }
  // Whether a rate limit applies. It could only delay frames that arrive by themselves and all count.
  virtual bool is_paced() const { return true; }
  // Of a feed that loses no frame: the recurrent state of its sources, which so outlives the executors. It is reset for another
  // `model`.
  virtual std::shared_ptr<RecurrentStates> states_for(const std::string& /*model*/) { return nullptr; }
  // Of a feed of readings. The listener replaces any earlier one, is called on the feed's threads, and must not call the feed.
  virtual series::SilenceRules watch_sensors(const series::OnUncheckedReading& /*listener*/) { return {}; }
};

}  // namespace tideline
