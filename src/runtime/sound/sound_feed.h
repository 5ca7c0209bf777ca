// Sound as a feed: resampled to a model's rate and cut into its windows (docs/guides/sound.md). A window never spans a gap, and
// lost sound counts as the windows that it would have filled. The last window of each file is padded with zeros.
//
//   SoundFeeds feeds;
//   TIDELINE_TRY(const auto feed, feeds.open(model, {.address = "alsa:default"}, DropRule::kNone));
#pragma once

#include <map>
#include <memory>
#include <string>

#include "core/base/result.h"
#include "models/load/input_template.h"
#include "models/load/load.h"
#include "runtime/camera/camera.h"
#include "runtime/pipeline/stored_feed.h"
#include "runtime/pipeline/stream.h"

namespace tideline {

class SharedSound;

inline bool takes_sound(const Chain& chain) { return chain.signal && chain.signal->is_sound(); }
// Windows a second.
inline double window_rate_hz(const SignalSection& sound) { return sound.rate / sound.hop; }

// Feeds of the same live source share one connection. Each feed of a file or a folder reads all of it by itself: without a drop
// rule as fast as its windows are taken, and with one in real time. Not thread-safe; its feeds are, and may outlive it.
class SoundFeeds {
 public:
  // Returns at once; the feed begins with the sound that follows its first wait(). Of `source`, the address, the timeout and
  // `logs` count. Errors as of Camera::open(). REQUIRES: takes_sound().
  Result<std::shared_ptr<StoredFeed>> open(const InputTemplate& model, camera::CameraSettings source, DropRule drop);

 private:
  std::map<std::string, std::weak_ptr<SharedSound>> live_;  // by channel and address
};

}  // namespace tideline
