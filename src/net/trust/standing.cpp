#include "net/trust/standing.h"

#include <algorithm>

#include <fmt/format.h>

#include "net/metrics/exposition.h"

namespace tideline::trust {

void add_metrics(const Standing& standing, metrics::Exposition& out) {
  out.add(metrics::GaugeName{"tideline_certificate_expiry_timestamp_seconds", "When the certificate of this process expires."},
          {}, static_cast<double>(standing.identity.not_after.time_since_epoch().count()));
  if (standing.revocation_list_age)
    out.add(metrics::GaugeName{"tideline_revocation_list_age_seconds",
                               "Time since the issuer confirmed the revocation list, or else since it was signed."},
            {}, static_cast<double>(standing.revocation_list_age->count()));
}

bool expires_soon(WallTime expiry, const Identity& own) {
  // Well after the renewal of a certificate with the default lifetime, which is due 30 days ahead.
  constexpr std::chrono::seconds kNoticeMax = std::chrono::days(14);
  return expiry - wall_now() <= std::min(kNoticeMax, (own.not_after - own.not_before) / 6);
}

std::string format_age(std::chrono::seconds time) {
  if (time < std::chrono::minutes(2)) return fmt::format("{} s", time.count());
  if (time < std::chrono::hours(2)) return fmt::format("{} min", std::chrono::round<std::chrono::minutes>(time).count());
  if (time < std::chrono::days(2)) return fmt::format("{} h", std::chrono::round<std::chrono::hours>(time).count());
  return fmt::format("{} days", std::chrono::round<std::chrono::days>(time).count());
}

std::string format_expiry(WallTime expiry) {
  const std::chrono::seconds left = expiry - wall_now();
  if (left.count() < 0) return "expired at " + format_time(expiry);
  return fmt::format("expires at {}, in {}", format_time(expiry), format_age(left));
}

}  // namespace tideline::trust
