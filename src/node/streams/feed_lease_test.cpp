#include "node/streams/feed_lease.h"

#include <gtest/gtest.h>

namespace tideline::streams {
namespace {

class NumberedFeed final : public StoredFeed {
 public:
  NumberedFeed() : StoredFeed({}, {}) {}
  std::optional<FedFrame> wait(SteadyTime /*deadline*/, const CancelToken& /*cancel*/) override {
    return FedFrame{.values = {}, .sequence = ++taken_};
  }
  FrameCounts counts() const override { return {}; }

 private:
  std::uint64_t taken_ = 0;
};

class FeedLeaseTest : public ::testing::Test {
 protected:
  FeedLeaseTest() { shared_->feed = std::make_shared<NumberedFeed>(); }

  // 0: no window.
  static std::uint64_t take(FeedLease& lease) {
    const auto window = lease.wait({}, CancelToken());
    return window ? window->sequence : 0;
  }

  std::shared_ptr<FeedLease::Shared> shared_ = std::make_shared<FeedLease::Shared>();
  std::unique_ptr<FeedLease> old_ = std::make_unique<FeedLease>(shared_), new_ = std::make_unique<FeedLease>(shared_);
};

TEST_F(FeedLeaseTest, ASuccessorGetsEveryWindowOnceThoseInFlightHaveFinished) {
  EXPECT_EQ(take(*old_), 1U);
  EXPECT_EQ(take(*new_), 0U);
  EXPECT_EQ(take(*old_), 0U);
  old_->finish_window();
  EXPECT_EQ(take(*old_), 0U);
  EXPECT_EQ(take(*new_), 2U);
  EXPECT_EQ(take(*new_), 3U);
}

TEST_F(FeedLeaseTest, AStoppedPredecessorHoldsNothingUp) {
  EXPECT_EQ(take(*old_), 1U);
  EXPECT_EQ(take(*new_), 0U);
  old_.reset();
  EXPECT_EQ(take(*new_), 2U);
}

TEST_F(FeedLeaseTest, ThePredecessorResumesWhenItsSuccessorIsRemoved) {
  EXPECT_EQ(take(*old_), 1U);
  EXPECT_EQ(take(*new_), 0U);
  new_.reset();
  EXPECT_EQ(take(*old_), 2U);
}

}  // namespace
}  // namespace tideline::streams
