// Standing: how long a process's certificate lasts and how current its revocations are, for status and metrics. A value.
#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "net/trust/identity.h"

namespace tideline::metrics {
class Exposition;
}

namespace tideline::trust {

struct Standing {
  Identity identity;
  // Since the issuer last confirmed the list, or else since the newest list was signed. Nothing without a list, and on a host
  // whose clock is not set.
  std::optional<std::chrono::seconds> revocation_list_age = {};
};

void add_metrics(const Standing& standing, metrics::Exposition& out);

// Whether the renewal of a certificate that ends at `expiry` is overdue. Nodes report only that end, so its lifetime is taken to
// be that of `own`.
bool expires_soon(WallTime expiry, const Identity& own);

// "45 s", "12 min", "30 h", "89 days"
std::string format_age(std::chrono::seconds time);
// "expires at 2026-03-01 12:00:00 UTC, in 89 days" or "expired at ..."
std::string format_expiry(WallTime expiry);

}  // namespace tideline::trust
