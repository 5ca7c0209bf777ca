// Goal: what names a camera's moment is read as it was written, and nothing else is read.
#include "runtime/camera/camera_moment.h"

#include <gtest/gtest.h>

#include "core/endpoints/camera_limits.h"

namespace tideline::camera {
namespace {

TEST(CameraMoment, IsReadAsItWasWritten) {
  for (const CameraMoment& moment :
       {CameraMoment{"door", std::chrono::milliseconds(500), 0xf7}, CameraMoment{"a.b_c-1", std::chrono::milliseconds(0), ~0ULL},
        CameraMoment{std::string(63, 'x'), limits::kPictureAgeMax, 0}}) {
    const std::string text = write_camera_moment(moment);
    EXPECT_TRUE(is_camera_moment(text));
    const auto read = parse_camera_moment(text);
    ASSERT_TRUE(read) << text;
    EXPECT_EQ(*read, moment);
    // A text that is shorter or longer is refused.
    for (std::size_t length = 0; length < text.size(); ++length) EXPECT_FALSE(parse_camera_moment(text.substr(0, length)));
    EXPECT_FALSE(parse_camera_moment(text + " "));
  }
  EXPECT_EQ(write_camera_moment({"door", std::chrono::milliseconds(500), 0xf7}), "TLMOMENT door 500 00000000000000f7");
}

TEST(CameraMoment, LiarsAreRefused) {
  for (const char* text :
       {"", "\xff\xd8\xff", "TLMOMENT ../door 500 00000000000000f7", "TLMOMENT door -1 00000000000000f7",
        "TLMOMENT door 0500 00000000000000f7", "TLMOMENT door 600001 00000000000000f7", "TLMOMENT door 99999999999999999999 0000",
        "TLMOMENT door 500 f7", "TLMOMENT door 500 00000000000000F7", "TLMOMENT  500 00000000000000f7"})
    EXPECT_FALSE(parse_camera_moment(text)) << text;
}

}  // namespace
}  // namespace tideline::camera
