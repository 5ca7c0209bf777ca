// Figures of many requests as a few. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace tideline {

struct Percentiles {
  double median = 0;
  double p90 = 0;
  double p99 = 0;
};
// Nearest-rank percentiles. REQUIRES: !values.empty().
Percentiles percentiles(std::vector<double> values);
// REQUIRES: !values.empty().
double median(std::vector<double> values);
// The positions of the middle half of the values, at least one. Means over them are as steady as medians, and those of parts add
// up to those of sums, as medians do not. REQUIRES: !values.empty().
std::vector<std::size_t> middle_half(const std::vector<double>& values);

// Chooses evenly among values that come one by one, nobody knows how many: all of them at first, then every second one, every
// fourth, and so on, so that there are never more than `most`.
class EvenSample {
 public:
  // REQUIRES: most >= 2.
  explicit EvenSample(std::size_t most) : most_(most) {}
  // Of the next value: whether it is chosen. Where there are `most` already, every second one leaves `rows`, which hold what was
  // chosen and nothing else.
  template <class... Value>
  bool next(std::vector<Value>&... rows) {
    if (seen_++ % every_ != 0) return false;
    if (((rows.size() < most_) && ...)) return true;
    every_ *= 2;
    (leave_every_second(rows), ...);
    return (seen_ - 1) % every_ == 0;
  }

 private:
  template <class Value>
  static void leave_every_second(std::vector<Value>& row) {
    std::size_t left = 0;
    for (std::size_t i = 0; i < row.size(); i += 2, ++left)
      if (i != left) row[left] = std::move(row[i]);
    row.erase(row.begin() + static_cast<std::ptrdiff_t>(left), row.end());
  }
  std::size_t most_;
  std::uint64_t seen_ = 0;
  std::uint64_t every_ = 1;
};

}  // namespace tideline
