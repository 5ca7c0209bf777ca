// The rules for a cluster's link with a monthly data budget (docs/guides/fleets.md). Pure.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"
#include "planning/cluster/cluster.h"

namespace tideline {

// Health checks alone take about half of this.
inline constexpr Bytes kMonthlyBytesMin = 500'000'000;
// Every month has this day.
inline constexpr int kBillingDayMax = 28;

// The value of `monthly`.
Result<Bytes> parse_monthly_bytes(std::string_view text);
// Exactly that size, as a person would write it: "5GB", "1500MB".
std::string monthly_text(Bytes bytes);

// Null if there is none. A cluster has at most one.
const Link* budgeted_link(const Cluster& cluster);

// For commands that send frames and keep no count: kUnsupported if the cluster has a budget.
Status check_no_monthly_budget(const Cluster& cluster);

}  // namespace tideline
