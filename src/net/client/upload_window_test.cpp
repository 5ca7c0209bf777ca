// Goal: an upload fills an idle link, keeps its queue short, and yields to requests without stopping.
// Method: a link with an unlimited queue in virtual time, and a sender that follows the window.
#include "net/client/upload_window.h"

#include <algorithm>
#include <deque>

#include <gtest/gtest.h>

namespace tideline {
namespace {

class SimulatedUplink {
 public:
  struct Outcome {
    double share = 0;     // of the link's time that the upload used
    double queue_ms = 0;  // the longest that anything else would have waited
  };
  double bytes_per_ms = 0;
  double round_trip_ms = 50;
  double request_queue_ms = 0;  // requests keep the queue at least so long

  // Of the second half of that time.
  Outcome run(int seconds) {
    Outcome outcome;
    const double half = seconds * 500.0, end = now_ + 2 * half;
    for (; now_ < end; ++now_) {
      free_at_ = std::max(free_at_, now_ + request_queue_ms);
      const double sent_ms = step();
      if (now_ < end - half) continue;
      outcome.share += sent_ms / half;
      outcome.queue_ms = std::max(outcome.queue_ms, free_at_ - now_);
    }
    return outcome;
  }

 private:
  struct Chunk {
    Bytes bytes, in_flight;
    double began, confirmed;
  };

  double step() {
    const SteadyTime time = SteadyTime(std::chrono::hours(1)) + std::chrono::duration_cast<Nanos>(Millis(now_));
    for (; !chunks_.empty() && chunks_.front().confirmed <= now_; chunks_.pop_front()) {
      window_.observe(chunks_.front().in_flight, Millis(now_ - chunks_.front().began), time);
      in_flight_ -= chunks_.front().bytes;
    }
    if (chunks_.empty()) window_.resume(time);
    if (window_.needs_drain(time) || chunks_.size() >= window_.lanes() || in_flight_ >= window_.bytes() ||
        now_ < began_ + window_.spacing().count())
      return 0;
    const Bytes bytes = window_.chunk_bytes();
    const double sent_ms = static_cast<double>(bytes) / bytes_per_ms;
    free_at_ += sent_ms;
    chunks_.push_back({bytes, in_flight_ += bytes, began_ = now_, free_at_ + round_trip_ms});
    return sent_ms;
  }

  UploadWindow window_;
  std::deque<Chunk> chunks_;
  Bytes in_flight_ = 0;
  double now_ = 0, began_ = 0, free_at_ = 0;
};

TEST(UploadWindow, FillsAnIdleLinkBehindAShortQueue) {
  for (const double kbit : {80, 250, 2000, 20000})
    for (const double round_trip_ms : {2, 50, 200, 600}) {
      SCOPED_TRACE(testing::Message() << kbit << " kbit/s, " << round_trip_ms << " ms");
      SimulatedUplink link;
      link.bytes_per_ms = kbit / 8;
      link.round_trip_ms = round_trip_ms;
      const auto outcome = link.run(60);
      EXPECT_GT(outcome.share, 0.93);
      EXPECT_LT(outcome.queue_ms, std::max(300.0, (kbit > 80 ? 2 : 1) * round_trip_ms));
    }
}

TEST(UploadWindow, FollowsAFadeAndItsEnd) {
  SimulatedUplink link;
  for (const double kbit : {2000, 250, 2000}) {
    link.bytes_per_ms = kbit / 8;
    const auto outcome = link.run(10);
    EXPECT_GT(outcome.share, 0.9) << kbit;
    EXPECT_LT(outcome.queue_ms, 200) << kbit;
  }
}

TEST(UploadWindow, YieldsToRequestsAndStillProgresses) {
  SimulatedUplink link;
  link.bytes_per_ms = 250.0 / 8;
  link.run(10);
  link.request_queue_ms = 300;
  const auto outcome = link.run(60);
  EXPECT_LT(outcome.share, 0.1);
  EXPECT_GT(outcome.share, 0.02);
  link.request_queue_ms = 0;
  EXPECT_GT(link.run(10).share, 0.9);
}

TEST(UploadWindow, LearnsThatTheRouteHasBecomeLonger) {
  SimulatedUplink link;
  link.bytes_per_ms = 250;
  link.run(10);
  link.round_trip_ms = 400;
  link.run(300);
  EXPECT_GT(link.run(20).share, 0.9);
}

}  // namespace
}  // namespace tideline
