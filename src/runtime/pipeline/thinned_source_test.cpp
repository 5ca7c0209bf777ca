#include "runtime/pipeline/thinned_source.h"

#include <gmock/gmock.h>

namespace tideline {
namespace {

// Every frame is as old as `age`.
class AgedFrames final : public Source {
 public:
  explicit AgedFrames(Nanos age) : age_(age) {}
  Poll poll(const CancelToken&) override {
    const SteadyTime now = std::chrono::steady_clock::now();
    return {.frame = SourceFrame{SharedInputs(), {.number = next_++, .arrived = now - age_}}, .again = now};
  }

 private:
  const Nanos age_;
  std::uint64_t next_ = 0;
};

// The numbers of those among eight frames that pass.
std::vector<std::uint64_t> thinned(double share, Nanos age, bool skips = false) {
  ThinnedSource source(std::make_shared<AgedFrames>(age), std::make_shared<std::atomic<double>>(share), Millis(60'000));
  if (skips) source.skip_next();
  std::vector<std::uint64_t> numbers;
  std::uint64_t dropped = 0;
  for (int i = 0; i < 8; ++i) {
    const Source::Poll polled = source.poll({});
    dropped += polled.dropped;
    if (polled.frame) numbers.push_back(polled.frame->info.number);
  }
  EXPECT_EQ(numbers.size() + dropped, 8U);
  return numbers;
}

TEST(ThinnedSource, PassesItsShareEvenlyAndNoStaleFrame) {
  using testing::ElementsAre;
  EXPECT_THAT(thinned(0.25, Nanos(0)), ElementsAre(3, 7));
  EXPECT_THAT(thinned(0.75, Nanos(0)), ElementsAre(1, 2, 3, 5, 6, 7));
  EXPECT_THAT(thinned(0.75, std::chrono::minutes(2)), ElementsAre());
  EXPECT_EQ(thinned(1, std::chrono::minutes(2)).size(), 8U);
}

TEST(ThinnedSource, ASkipAtALoweredRateSavesARequest) {
  EXPECT_THAT(thinned(0.5, Nanos(0), true), testing::ElementsAre(3, 5, 7));
}

TEST(ThinnedSource, SkipsOneFrameOnRequest) {
  ThinnedSource source(std::make_shared<AgedFrames>(Nanos(0)), std::make_shared<std::atomic<double>>(1), Millis(60'000));
  source.skip_next();
  source.skip_next();
  EXPECT_EQ(source.poll({}).dropped, 1U);
  EXPECT_EQ(source.poll({}).frame.value().info.dropped, 1U);
}

}  // namespace
}  // namespace tideline
