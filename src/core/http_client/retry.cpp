#include "core/http_client/retry.h"

#include <algorithm>
#include <charconv>
#include <cstdint>

#include "core/base/characters.h"
#include "core/base/text.h"

namespace tideline::http_client {

std::chrono::seconds rate_limit_delay(std::string_view header) {
  std::chrono::seconds longest{0};
  for (const std::string& quota : split(header, ',')) {
    std::uint32_t remaining = 0, seconds = 0;
    for (const std::string& parameter : split(quota, ';')) {
      const std::string_view text = trim_blanks(parameter), key = text.substr(0, text.find('='));
      if (key.size() < text.size() && (key == "r" || key == "t" || key == "reset"))
        std::from_chars(text.data() + key.size() + 1, text.data() + text.size(), key == "r" ? remaining : seconds);
    }
    if (remaining == 0) longest = std::max(longest, std::chrono::seconds(seconds));
  }
  return std::min(longest, kRetryAfterMax);
}

bool Retry::wait(std::chrono::milliseconds asked, SteadyTime deadline, const CancelToken& cancel) {
  const std::chrono::milliseconds delay = std::max(asked, backoff_.next());
  return std::chrono::steady_clock::now() + delay < deadline && !cancel.wait_for(delay);
}

}  // namespace tideline::http_client
