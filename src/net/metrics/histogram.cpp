#include "net/metrics/histogram.h"

#include <algorithm>
#include <cmath>
#include <numeric>

namespace tideline::metrics {
namespace {

// A month: keeps the conversion to an integer defined.
constexpr double kLongestMs = 2.7e9;

}  // namespace

std::uint64_t HistogramCounts::count() const { return std::accumulate(buckets.begin(), buckets.end(), std::uint64_t{0}); }

void Histogram::observe(Millis latency) {
  const double ms = latency.count() > 0 ? std::min(latency.count(), kLongestMs) : 0;
  const auto bucket = std::ranges::lower_bound(kBucketBoundsMs, ms) - kBucketBoundsMs.begin();
  buckets_[static_cast<std::size_t>(bucket)].fetch_add(1, std::memory_order_relaxed);
  sum_us_.fetch_add(static_cast<std::uint64_t>(std::llround(ms * 1e3)), std::memory_order_relaxed);
}

HistogramCounts Histogram::counts() const {
  HistogramCounts counts;
  for (std::size_t i = 0; i < buckets_.size(); ++i) counts.buckets[i] = buckets_[i].load(std::memory_order_relaxed);
  counts.sum_us = sum_us_.load(std::memory_order_relaxed);
  return counts;
}

}  // namespace tideline::metrics
