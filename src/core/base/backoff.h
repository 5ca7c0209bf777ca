// Backoff: the delay before the next retry. It doubles from `first` up to `most`, with a jitter of 20 % so that clients which
// failed together do not retry together. Not thread-safe.
//
//   Backoff backoff(std::chrono::seconds(1), std::chrono::seconds(30));
//   while (!connect()) wait_for(backoff.next());
//   backoff.reset();
#pragma once

#include <algorithm>
#include <chrono>
#include <random>

namespace tideline {

class Backoff {
 public:
  Backoff(std::chrono::milliseconds first, std::chrono::milliseconds most) : first_(std::min(first, most)), most_(most) {}

  // Never more than `most`.
  std::chrono::milliseconds next() {
    const std::chrono::milliseconds delay = next_;
    next_ = std::min(2 * next_, most_);
    return std::min(most_, delay * std::uniform_int_distribution<int>(80, 120)(random_) / 100);
  }
  // After a success.
  void reset() { next_ = first_; }

 private:
  std::chrono::milliseconds first_;
  std::chrono::milliseconds most_;
  std::chrono::milliseconds next_ = first_;
  std::minstd_rand random_{std::random_device{}()};
};

}  // namespace tideline
