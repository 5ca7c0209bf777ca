// What became of the frames or windows of a source (docs/guides/sensors.md#outages-and-restarts). A value.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>
#include <utility>

namespace tideline {

// received = answered + filtered + queued + lost.
struct SourceAccount {
  std::uint64_t received = 0;
  std::uint64_t answered = 0;
  std::uint64_t filtered = 0;  // by the task's drop rule or its lowered rate
  std::uint64_t queued = 0;    // or in flight
  std::uint64_t lost = 0;

  // With the keys that every report uses.
  std::array<std::pair<std::string_view, std::uint64_t>, 5> entries() const {
    return {{{"received", received}, {"answered", answered}, {"filtered", filtered}, {"queued", queued}, {"lost", lost}}};
  }
  SourceAccount operator+(const SourceAccount& other) const {
    return {received + other.received, answered + other.answered, filtered + other.filtered, queued + other.queued,
            lost + other.lost};
  }
  bool operator==(const SourceAccount&) const = default;
};

}  // namespace tideline
