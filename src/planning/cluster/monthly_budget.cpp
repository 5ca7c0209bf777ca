#include "planning/cluster/monthly_budget.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/text.h"

namespace tideline {

Result<Bytes> parse_monthly_bytes(std::string_view text) {
  TIDELINE_TRY(const Bytes bytes, parse_bytes(text));
  if (bytes >= kMonthlyBytesMin) return bytes;
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("expected at least {}, since health checks alone take half of that in a month; found '{}'",
                           format_bytes(kMonthlyBytesMin), printable(text))};
}

std::string monthly_text(Bytes bytes) {
  constexpr Bytes kMegabyte = 1'000'000, kGigabyte = 1'000'000'000;
  if (bytes % kGigabyte == 0) return fmt::format("{}GB", bytes / kGigabyte);
  return bytes % kMegabyte == 0 ? fmt::format("{}MB", bytes / kMegabyte) : fmt::format("{}B", bytes);
}

const Link* budgeted_link(const Cluster& cluster) {
  const auto found = std::ranges::find_if(cluster.links, [](const Link& link) { return link.monthly_bytes > 0; });
  return found == cluster.links.end() ? nullptr : &*found;
}

Status check_no_monthly_budget(const Cluster& cluster) {
  const Link* const link = budgeted_link(cluster);
  if (link == nullptr) return {};
  return Error{
      ErrorCode::kUnsupported,
      fmt::format("the link to '{}' has a `monthly` budget, which only `fleet up` and `watch` can keep: use one of them, "
                  "or a copy of the cluster file without that key",
                  cluster.nodes[static_cast<std::size_t>(link->to)].name)};
}

}  // namespace tideline
