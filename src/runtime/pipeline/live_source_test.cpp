// Goal: a frame's arrival starts its request and its latency, at no more than the rate. Method: a feed with frames whose arrival
// the test states, and periods so long that the machine's speed does not matter.
#include "runtime/pipeline/live_source.h"

#include <deque>

#include <gtest/gtest.h>

#include "core/image/stored_png.h"
#include "runtime/camera/picture_head.h"

namespace tideline {
namespace {

using std::chrono::minutes;

class ListedFeed final : public FrameFeed {
 public:
  std::optional<FedFrame> wait(SteadyTime /*deadline*/, const CancelToken& /*cancel*/) override {
    if (frames.empty()) return std::nullopt;
    FedFrame frame = std::move(frames.front());
    frames.pop_front();
    return frame;
  }
  FrameCounts counts() const override { return {.ended = has_ended, .why = ""}; }
  void add(SteadyTime arrived, FedFrame::Kind kind = FedFrame::Kind::kReplaceable) {
    frames.push_back({.values = {}, .taken_ms = ++added, .arrived = arrived, .kind = kind});
  }

  std::deque<FedFrame> frames;
  std::int64_t added = 0;
  bool has_ended = false;
};

class LiveSourceTest : public testing::Test {
 protected:
  // Of the frame that is sent; taken_ms is 0 if there is none.
  FrameInfo poll() {
    last_ = source_.poll({});
    return last_.frame ? last_.frame->info : FrameInfo{};
  }

  const SteadyTime begin_ = std::chrono::steady_clock::now() - minutes(1);
  std::shared_ptr<ListedFeed> feed_ = std::make_shared<ListedFeed>();
  LiveSource source_{feed_, {.rate_per_s = 1.0 / 3600}, begin_};
  Source::Poll last_;
};

TEST_F(LiveSourceTest, AFrameIsSentAtOnceAndKeepsItsArrival) {
  EXPECT_EQ(poll().taken_ms, 0);
  feed_->add(begin_ + std::chrono::seconds(5));
  EXPECT_EQ(poll().arrived, begin_ + std::chrono::seconds(5));
}

TEST_F(LiveSourceTest, TheNextFrameIsNotTakenBeforeHalfAPeriod) {
  feed_->add(begin_);
  feed_->add(begin_);
  ASSERT_EQ(poll().taken_ms, 1);
  EXPECT_EQ(poll().taken_ms, 0);
  EXPECT_GE(last_.again, begin_ + minutes(30));
  EXPECT_LT(last_.again, begin_ + minutes(59));
  EXPECT_EQ(feed_->frames.size(), 1U);
}

TEST_F(LiveSourceTest, AStaleFrameGivesWayToTheNextOne) {
  feed_->add(begin_ - minutes(20));
  EXPECT_EQ(poll().taken_ms, 0);
  feed_->add(begin_);
  const FrameInfo sent = poll();
  EXPECT_EQ(sent.taken_ms, 2);
  EXPECT_EQ(sent.dropped, 0U);
}

TEST_F(LiveSourceTest, TheLastFrameOfAFileIsSentHoweverStale) {
  feed_->add(begin_ - minutes(20));
  EXPECT_EQ(poll().taken_ms, 0);
  feed_->has_ended = true;
  EXPECT_EQ(poll().taken_ms, 1);
  EXPECT_FALSE(last_.again);
}

TEST_F(LiveSourceTest, TheTimeAndTheLatencyOfAThrottledFrameStartTogether) {
  feed_->add(begin_ - minutes(1), FedFrame::Kind::kThrottled);
  const FrameInfo sent = poll();
  EXPECT_EQ(sent.arrived, begin_);
  EXPECT_EQ(sent.taken_ms, 1 + 60'000);
}

TEST_F(LiveSourceTest, FramesThatAStalledReaderSkippedAreDropped) {
  using std::chrono::hours;
  // Its slots begin at once, so that a frame may arrive ten slots late.
  LiveSource source(feed_, {.rate_per_s = 1.0 / 3600, .gap = [] { return Nanos(0); }}, begin_);
  const auto dropped = [&](SteadyTime arrived, std::uint64_t replaced) {
    feed_->frames.push_back({.values = {}, .arrived = arrived, .kind = FedFrame::Kind::kInOrder, .replaced = replaced});
    return source.poll({}).dropped;
  };
  EXPECT_EQ(dropped(begin_, 3), 0U);
  EXPECT_EQ(dropped(begin_, 3), 0U) << "the rate leaves them out";
  EXPECT_EQ(dropped(begin_ + hours(11), 0), 0U) << "the camera may have sent none";
  EXPECT_EQ(dropped(begin_, 6), 6U) << "the backlog";
  EXPECT_EQ(dropped(begin_, 6), 3U) << "no more than the slots that passed";
}

TEST_F(LiveSourceTest, PixelsBecomeAJpegUnlessThePlanTakesThem) {
  const std::vector<std::uint8_t> pixels(std::size_t{16} * 9 * 3, 100);
  const std::string png = *encode_stored_png({16, 9, 3, pixels.data()});
  const auto head = std::make_shared<const std::string>(camera::picture_head(1600, 900));
  for (const bool takes_pixels : {true, false}) {
    feed_->add(begin_);
    feed_->frames.back().snapshot = head;
    feed_->frames.back().values.push_back(
        {{"image", DType::kUint8, {std::ssize(png)}}, Buffer::copy_of(std::as_bytes(std::span(png)))});
    const Source::Poll polled = LiveSource(feed_, {}, begin_, [&] { return takes_pixels; }).poll({});
    ASSERT_TRUE(polled.frame && polled.frame->inputs);
    const Tensor& sent = (*polled.frame->inputs)->front();
    EXPECT_EQ(image_format(sent.data.span()), takes_pixels ? ImageFormat::kPng : ImageFormat::kJpeg);
    EXPECT_EQ(sent.spec.shape.front(), static_cast<std::int64_t>(sent.data.size()));
    EXPECT_EQ(polled.frame->info.snapshot, head);
  }
}

TEST_F(LiveSourceTest, VideoIsNeverSkipped) {
  feed_->add(begin_ - minutes(20), FedFrame::Kind::kVideo);
  EXPECT_TRUE(poll().is_video);
}

}  // namespace
}  // namespace tideline
