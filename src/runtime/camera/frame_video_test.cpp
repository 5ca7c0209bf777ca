// Goal: a decoder elsewhere gets each packet that it needs once, and the history stays bounded. Method: streams of made-up
// packets.
#include "runtime/camera/frame_video.h"

#include <gtest/gtest.h>

#include "core/endpoints/camera_limits.h"
#include "runtime/camera/video_piece.h"

namespace tideline::camera {
namespace {

class KeptVideo : public testing::Test {
 protected:
  // Ten frames a second, of which each `group`th is a key frame of 1,000 bytes. The others have 100.
  void add(std::uint64_t first, std::uint64_t end, std::uint64_t group = 10) {
    for (std::uint64_t number = first; number < end; ++number) {
      const bool is_key = number % group == 0;
      const std::string frame(is_key ? 1000 : 100, 'x');
      history_.add(write_video_piece({.begins_anew = is_key,
                                      .first = number,
                                      .width = 64,
                                      .height = 48,
                                      .setup = is_key ? "sps" : "",
                                      .frames = {frame}}),
                   SteadyTime() + number * std::chrono::milliseconds(100));
    }
  }

  // Such as "key 10-13 shows 12".
  std::string sent(std::uint64_t shown, std::optional<std::uint64_t> next) {
    const auto video = history_.video_of(shown);
    const auto bytes = video ? video->piece(next, "scale") : std::nullopt;
    if (!bytes) return "nothing";
    const VideoPiece piece = parse_video_piece(*bytes).value();
    EXPECT_EQ(piece.scale, "scale");
    const std::uint64_t last = piece.first + piece.frames.size() - 1;
    return (piece.begins_anew ? "key " : "") + std::to_string(piece.first) + "-" + std::to_string(last) + " shows " +
           std::to_string(last - piece.shown_before);
  }

  VideoHistory history_;
};

TEST_F(KeptVideo, APieceHasWhatItsDecoderLacks) {
  add(7, 14);
  EXPECT_EQ(sent(9, {}), "nothing");
  EXPECT_EQ(sent(12, {}), "key 10-13 shows 12");
  EXPECT_EQ(sent(12, 13), "13-13 shows 12");
  EXPECT_EQ(sent(12, 14), "nothing");
  EXPECT_EQ(sent(12, 1'000'000), "key 10-13 shows 12");
  add(14, 21);
  EXPECT_EQ(sent(19, 14), "14-20 shows 19");
  EXPECT_EQ(sent(19, 20), "20-20 shows 19");
  EXPECT_EQ(sent(20, 14), "key 20-20 shows 20");
}

TEST_F(KeptVideo, AGapOrAnEndlessGroupWaitsForTheNextKeyFrame) {
  add(0, 3);
  add(4, 6);
  EXPECT_EQ(sent(5, {}), "nothing");
  add(6, 12);
  EXPECT_EQ(sent(11, {}), "key 10-11 shows 11");
  add(12, 12 + limits::kVideoPieceFramesMax, 1'000'000);
  EXPECT_EQ(sent(11 + limits::kVideoPieceFramesMax, {}), "nothing");
}

TEST_F(KeptVideo, TheRateIsOfWholeGroups) {
  add(5, 25);
  EXPECT_FALSE(history_.rate());
  add(25, 55);
  EXPECT_NEAR(static_cast<double>(history_.rate().value().bytes_per_s), 1900, 1);
  EXPECT_NEAR(static_cast<double>(history_.rate().value().key_frame_bytes), 1000, 1);
}

}  // namespace
}  // namespace tideline::camera
