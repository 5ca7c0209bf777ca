// Histogram: request latencies in fixed buckets, for Prometheus. Thread-safe and lock-free: observe() is a search in a small
// array and two relaxed additions.
//
//   histogram.observe(clock.now() - started);
//   exposition.add(kRequestDuration, {{"model", name}}, histogram.counts());
#pragma once

#include <array>
#include <atomic>
#include <cstdint>

#include "core/base/units.h"

namespace tideline::metrics {

// Inclusive upper bounds. All histograms share them, so that they can be aggregated. They span a small model on a server and a
// large one on a single-board computer, and include the usual deadlines.
inline constexpr std::array<double, 18> kBucketBoundsMs = {0.25, 0.5, 1,   2,   5,   10,  20,  35,  50,
                                                           75,   100, 150, 200, 500, 1e3, 2e3, 5e3, 3e4};

// A value.
struct HistogramCounts {
  // Not cumulative. The last bucket has no upper bound.
  std::array<std::uint64_t, kBucketBoundsMs.size() + 1> buckets{};
  std::uint64_t sum_us = 0;

  std::uint64_t count() const;
  bool operator==(const HistogramCounts&) const = default;
};

class Histogram {
 public:
  // A negative time or NaN counts as zero.
  void observe(Millis latency);
  // The sum may lack an observation that is being added, or the buckets may.
  HistogramCounts counts() const;

 private:
  std::array<std::atomic<std::uint64_t>, kBucketBoundsMs.size() + 1> buckets_{};
  std::atomic<std::uint64_t> sum_us_{0};
};

}  // namespace tideline::metrics
