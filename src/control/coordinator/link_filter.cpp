#include "control/coordinator/link_filter.h"

#include <algorithm>
#include <cmath>
#include <vector>

namespace tideline::fleet {
namespace {

// Few, so that the requests on a link that has become slow soon replace them all.
constexpr std::size_t kMeasurementsKept = 6;

}  // namespace

std::optional<adapt::Sample> LinkFilter::add(Millis now, adapt::Sample measured, const adapt::LinkCondition& estimate) {
  if (!std::isfinite(measured.value)) return std::nullopt;
  std::deque<Measurement>& latest = latest_[{measured.kind, measured.index}];
  latest.push_back({now, measured.value, measured.is_bound});
  while (latest.size() > kMeasurementsKept || now - latest.front().at > memory_) latest.pop_front();

  const bool is_bandwidth = measured.kind == adapt::Sample::Kind::kBandwidth;
  const auto is_better = [&](double one, double other) { return is_bandwidth ? one > other : one < other; };
  std::vector<Measurement> sorted(latest.begin(), latest.end());
  std::ranges::sort(sorted, is_better, &Measurement::value);
  // The quartile, because a shaper's burst or a receiver that reads late makes a single transfer look fast.
  const adapt::Sample sample{measured.kind, measured.index, sorted[sorted.size() / 4].value};
  if (is_better(sample.value, is_bandwidth ? estimate.bandwidth : estimate.rtt.count())) return sample;

  const auto upload = uploaded_.find(measured.index);
  const bool is_beside_upload = upload != uploaded_.end() && now - upload->second <= memory_;
  if (measured.is_bound || (is_beside_upload && std::ranges::none_of(latest, &Measurement::is_bound))) return std::nullopt;
  return sample;
}

}  // namespace tideline::fleet
