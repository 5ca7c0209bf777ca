// Goal: each frame of a recording has one outcome, in order, whatever happens to its requests.
#include "runtime/pipeline/retrying_feed.h"

#include <deque>

#include <gmock/gmock.h>

namespace tideline {
namespace {

class SixFrames final : public FrameFeed {
 public:
  std::optional<FedFrame> wait(SteadyTime /*deadline*/, const CancelToken& /*cancel*/) override {
    if (counts().ended) return std::nullopt;
    return FedFrame{.values = {}, .taken_ms = ++read_};
  }
  FrameCounts counts() const override { return {.ended = read_ == 6, .why = {}}; }

 private:
  std::int64_t read_ = 0;
};

TEST(RetryingFeed, ContinuesFromAFrameThatWasRetriedOrAbandoned) {
  const auto feed = std::make_shared<RetryingFeed>(std::make_shared<SixFrames>());
  std::deque<FedFrame> in_flight;
  std::set<std::int64_t> retried{2}, abandoned{6};
  std::vector<std::int64_t> results;
  for (int round = 0; round < 1000 && !feed->counts().ended; ++round) {
    auto frame =
        in_flight.size() < 3 ? feed->wait(std::chrono::steady_clock::now() + std::chrono::milliseconds(10), {}) : std::nullopt;
    if (frame) in_flight.push_back(std::move(*frame));
    if (frame || in_flight.empty()) continue;
    const FedFrame& oldest = in_flight.front();
    if (retried.erase(oldest.taken_ms) > 0)
      oldest.ticket->retry();
    else if (abandoned.erase(oldest.taken_ms) == 0 && oldest.ticket->claim())
      results.push_back(oldest.taken_ms);
    in_flight.pop_front();
  }
  EXPECT_THAT(results, testing::ElementsAre(1, 2, 3, 4, 5, 6));
  EXPECT_TRUE(feed->counts().ended);
}

TEST(RetryingFeed, WithStateNoFrameRunsAheadOfAnother) {
  const auto feed = std::make_shared<RetryingFeed>(std::make_shared<SixFrames>(), true);
  const auto next = [&] { return feed->wait(std::chrono::steady_clock::now() + std::chrono::hours(1), {}).value(); };
  const FedFrame first = next();
  EXPECT_FALSE(feed->wait(std::chrono::steady_clock::now(), {}));
  first.ticket->retry();
  const FedFrame again = next();
  EXPECT_EQ(again.taken_ms, 1);
  EXPECT_FALSE(feed->wait(std::chrono::steady_clock::now(), {}));
  EXPECT_TRUE(again.ticket->claim());
  EXPECT_EQ(next().taken_ms, 2);
}

}  // namespace
}  // namespace tideline
