// The `timeout` setting of a source of frames, and how it grows for a camera that is slow to start.
#pragma once

#include <chrono>
#include <string_view>

#include "core/base/result.h"
#include "core/base/units.h"
#include "core/base/yaml.h"

namespace tideline::camera {

// A duration such as "30s", from limits::kSourceTimeoutMin to limits::kSourceTimeoutMax. kInvalidArgument.
Result<std::chrono::milliseconds> parse_timeout(std::string_view text);
// The same of an optional key; kDefaultTimeout if it is absent.
Result<std::chrono::milliseconds> read_timeout(const YamlNode& node);

// How long a connection attempt may go without progress before its first frame. Not thread-safe.
class StartTimeout {
 public:
  explicit StartTimeout(std::chrono::milliseconds configured) : configured_(configured), current_(configured) {}
  std::chrono::milliseconds get() const { return current_; }
  // An attempt timed out before its first frame: doubles, up to six times the configured value.
  void expired();
  // An attempt took this long for its first frame: the next one gets twice that, and at least the configured value.
  void started_after(Nanos taken);

 private:
  void set(std::chrono::milliseconds wanted);
  const std::chrono::milliseconds configured_;
  std::chrono::milliseconds current_;
};

}  // namespace tideline::camera
