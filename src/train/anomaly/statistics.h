// Statistics of one field of a recording (docs/internals/anomaly-model.md). Pure; thread-safe.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <vector>

namespace tideline::train {

// Readings of one sensor without a gap, as positions in a Column. A sensor's stretches are adjacent and in the order of time.
struct Stretch {
  std::size_t begin = 0;
  std::size_t end = 0;
  std::size_t sensor = 0;
};
using Stretches = std::span<const Stretch>;
using Column = std::vector<float>;

// Calls visit(position of the window's last reading, mean of its last `span` values). No window spans two stretches.
template <typename Visit>
void for_each_window_mean(const Column& values, Stretches stretches, std::size_t window, std::size_t span, const Visit& visit) {
  const double share = 1 / static_cast<double>(span);
  for (const Stretch& stretch : stretches) {
    double sum = 0;
    for (std::size_t at = stretch.begin; at < stretch.end; ++at) {
      sum += values[at];
      if (at >= stretch.begin + span) sum -= values[at - span];
      if (at + 1 >= stretch.begin + window) visit(at, sum * share);
    }
  }
}

struct Moments {
  double mean = 0, std = 0, min = 0, max = 0;
};
// REQUIRES: a value.
Moments moments_of(std::span<const float> values);

// The absolute change from the previous reading, at most `cap`; 0 at the start of a stretch.
Column changes_of(const Column& values, Stretches stretches, float cap);

struct Noise {
  float step = 0;   // the least change, which shows the sensor's resolution; 0: the values never change
  float cap = 0;    // larger changes are switches or spikes
  double mean = 0;  // of the capped changes
};
Noise noise_of(const Column& values, Stretches stretches);

// How much of its normal behaviour a series has shown. Differences between the levels of sensors are left out.
struct Coverage {
  double samples = 0;  // the number of independent ones
  double std = 0;
  bool repeats = false;
};
Coverage coverage_of(const Column& values, Stretches stretches);

// The two levels of a field that switches between them, as when a machine is on or off.
struct Modes {
  double low = 0, high = 0;
};
std::optional<Modes> modes_of(const Column& values, Stretches stretches, const Noise& noise);

// Whether the values change, and only in one direction. Differences between sensors are no changes.
bool is_drift(const Column& values, Stretches stretches);

// The inverse of the columns' correlation matrix, by rows. An ignored column counts as uncorrelated with all others.
// REQUIRES: standardised columns.
std::vector<std::vector<double>> precision_of(std::span<const Column> columns, const std::vector<bool>& is_ignored);

}  // namespace tideline::train
