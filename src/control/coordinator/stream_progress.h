// StreamProgress: how far a coordinator has fetched one stream, and how far it may acknowledge it. A result is acknowledged, and
// so deleted on its node, only when every sink has delivered or stored it. Not thread-safe.
#pragma once

#include <cstdint>
#include <deque>

namespace tideline::fleet {

// The last result of some kind. A node serves its runs one after the other.
struct StreamPosition {
  std::uint64_t run = 0;  // 0: before the first result
  std::uint64_t number = 0;
  bool covers(std::uint64_t other_run, std::uint64_t other_number) const { return other_run == run && other_number <= number; }
  bool operator==(const StreamPosition&) const = default;
};

class StreamProgress {
 public:
  explicit StreamProgress(StreamPosition acknowledged = {}) : fetched_(acknowledged), secured_(acknowledged) {}

  // `published`: EventPublisher::published() after the result was published.
  void fetch(StreamPosition result, std::uint64_t published) {
    fetched_ = result;
    ++unsecured_;
    if (waiting_.size() < kMarksMax) waiting_.emplace_back();
    waiting_.back() = {result, published, waiting_.back().count + 1};
  }
  // `secured`: EventPublisher::secured().
  void secure(std::uint64_t secured) {
    for (; !waiting_.empty() && waiting_.front().published <= secured; waiting_.pop_front()) {
      secured_ = waiting_.front().position;
      unsecured_ -= waiting_.front().count;
    }
  }

  StreamPosition fetched() const { return fetched_; }
  StreamPosition secured() const { return secured_; }
  // The number of results between the two.
  std::uint64_t unsecured() const { return unsecured_; }

 private:
  // While a sink is stuck, further results share the last mark, so that memory is bounded.
  static constexpr std::size_t kMarksMax = 4096;
  struct Mark {
    StreamPosition position;
    std::uint64_t published = 0;
    std::uint64_t count = 0;
  };
  StreamPosition fetched_, secured_;
  std::uint64_t unsecured_ = 0;
  std::deque<Mark> waiting_;
};

}  // namespace tideline::fleet
