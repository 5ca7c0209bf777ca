// When an HTTP request is worth repeating, and how soon.
#pragma once

#include <chrono>
#include <string_view>

#include "core/base/backoff.h"
#include "core/base/cancel.h"
#include "core/base/units.h"

namespace tideline::http_client {

// A longer delay is more likely a wrong clock than a plan.
inline constexpr std::chrono::seconds kRetryAfterMax{3'600};

// Whether the same request may succeed later.
inline bool is_temporary(int status) { return status == 408 || status == 425 || status == 429 || status >= 500; }

// The time until the exhausted quotas of a RateLimit header are renewed, at most kRetryAfterMax. Reads both forms of the IETF
// draft: `"api";r=0;t=4` and `limit=10, remaining=0, reset=4`.
std::chrono::seconds rate_limit_delay(std::string_view header);

// The waits between the attempts of one request. Not thread-safe.
class Retry {
 public:
  // Waits for the back-off, or as long as the server has `asked`. False: cancelled, or the wait would end after `deadline`.
  bool wait(std::chrono::milliseconds asked, SteadyTime deadline, const CancelToken& cancel);

 private:
  Backoff backoff_{std::chrono::milliseconds(250), std::chrono::seconds(4)};
};

}  // namespace tideline::http_client
