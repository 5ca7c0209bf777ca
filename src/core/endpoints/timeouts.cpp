#include "core/endpoints/timeouts.h"

#include <algorithm>
#include <string>

#include <fmt/format.h>

#include "core/base/quantities.h"
#include "core/base/text.h"
#include "core/endpoints/camera_limits.h"
#include "core/endpoints/source_health.h"

namespace tideline::camera {

Result<std::chrono::milliseconds> parse_timeout(std::string_view text) {
  const auto timeout = parse_seconds(text);
  if (!timeout || *timeout < limits::kSourceTimeoutMin || *timeout > limits::kSourceTimeoutMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("expected a timeout from {}ms to {}h, such as 30s; found '{}'", limits::kSourceTimeoutMin.count(),
                             limits::kSourceTimeoutMax.count(), printable(text))};
  return std::chrono::round<std::chrono::milliseconds>(*timeout);
}

Result<std::chrono::milliseconds> read_timeout(const YamlNode& node) {
  if (!node.present()) return kDefaultTimeout;
  TIDELINE_TRY(const std::string text, node.text());
  const auto timeout = parse_timeout(text);
  if (!timeout) return node.error(timeout.error().message);
  return *timeout;
}

void StartTimeout::expired() { set(2 * current_); }

void StartTimeout::started_after(Nanos taken) { set(2 * std::chrono::ceil<std::chrono::milliseconds>(taken)); }

void StartTimeout::set(std::chrono::milliseconds wanted) {
  constexpr int kGrowthMax = 6;
  current_ = std::clamp(wanted, configured_, kGrowthMax * configured_);
}

}  // namespace tideline::camera
