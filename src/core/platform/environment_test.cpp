// Goal: a password is given once, as it is, and no error shows it.
// Method: variables that the test sets.
#include "core/platform/environment.h"

#include <cstdlib>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace tideline {
namespace {

TEST(Environment, FillsInWhatAnAddressNames) {
  ASSERT_EQ(::setenv("TIDELINE_TEST_USER", "viewer", 1), 0);
  ASSERT_EQ(::setenv("TIDELINE_TEST_PASSWORD", "p@ss/w:rd?", 1), 0);
  ASSERT_EQ(::setenv("TIDELINE_TEST_HOST", "192.0.2.30:8554", 1), 0);
  ASSERT_EQ(::setenv("TIDELINE_TEST_CAMERA", "rtsp://a:b%40c@192.0.2.30/1", 1), 0);
  EXPECT_EQ(*with_environment("/dev/video0"), "/dev/video0");
  EXPECT_EQ(*with_environment("rtsp://$a:b$@host/"), "rtsp://$a:b$@host/");
  EXPECT_EQ(*with_environment("rtsp://${TIDELINE_TEST_USER}:${TIDELINE_TEST_PASSWORD}@${TIDELINE_TEST_HOST}/stream1"),
            "rtsp://viewer:p%40ss%2Fw%3Ard%3F@192.0.2.30:8554/stream1");
  EXPECT_EQ(*with_environment("http://${TIDELINE_TEST_HOST}/snap?p=${TIDELINE_TEST_PASSWORD}&q=1"),
            "http://192.0.2.30:8554/snap?p=p@ss/w:rd?&q=1");
  EXPECT_EQ(*with_environment("${TIDELINE_TEST_CAMERA}"), "rtsp://a:b%40c@192.0.2.30/1");
}

TEST(Environment, EncodesAValueOnlyAsFarAsItsPlaceRequires) {
  ASSERT_EQ(::setenv("TIDELINE_TEST_WORD", "a!b$ 50%ab&+#", 1), 0);
  ASSERT_EQ(::setenv("TIDELINE_TEST_BASE", "HTTP://u:12#4@192.0.2.30", 1), 0);
  EXPECT_EQ(*with_environment("rtsp://u:${TIDELINE_TEST_WORD}@h/"), "rtsp://u:a%21b%24%2050%25ab%26%2B%23@h/");
  EXPECT_EQ(*with_environment("rtsp://u:1/?${TIDELINE_TEST_WORD}@192.0.2.30/"),
            "rtsp://u:1%2F%3Fa%21b%24%2050%25ab%26%2B%23@192.0.2.30/");
  EXPECT_EQ(*with_environment("http://h/?p=${TIDELINE_TEST_WORD}"), "http://h/?p=a!b$%2050%25ab%26%2B%23");
  EXPECT_EQ(*with_environment("http://h/${TIDELINE_TEST_WORD}/{task}"), "http://h/a!b$%2050%ab&+%23/{task}");
  EXPECT_EQ(*with_environment("${TIDELINE_TEST_BASE}/?p=${TIDELINE_TEST_WORD}"),
            "http://u:12%234@192.0.2.30/?p=a!b$%2050%25ab%26%2B%23");
  EXPECT_EQ(*with_environment("clips/${TIDELINE_TEST_WORD}.mp4"), "clips/a!b$ 50%ab&+#.mp4");
}

TEST(Environment, DoesNotExpandAValueAgain) {
  ASSERT_EQ(::setenv("TIDELINE_TEST_WORD", "${HOME}", 1), 0);
  EXPECT_EQ(*with_environment("rtsp://h/${TIDELINE_TEST_WORD}"), "rtsp://h/${HOME}");
}

TEST(Environment, RefusesALineEndWithoutShowingTheValue) {
  ASSERT_EQ(::setenv("TIDELINE_TEST_WORD", "secret\r", 1), 0);
  const auto address = with_environment("rtsp://u:${TIDELINE_TEST_WORD}@h/");
  ASSERT_FALSE(address);
  EXPECT_THAT(address.error().message, testing::HasSubstr("TIDELINE_TEST_WORD"));
  EXPECT_THAT(address.error().message, testing::Not(testing::HasSubstr("secret")));
}

TEST(Environment, NamesWhatIsMissing) {
  ::unsetenv("TIDELINE_TEST_NONE");
  const auto none = with_environment("rtsp://a:${TIDELINE_TEST_NONE}@host/");
  ASSERT_FALSE(none);
  EXPECT_THAT(none.error().message, testing::HasSubstr("an address uses the environment variable TIDELINE_TEST_NONE"));
  for (const char* wrong : {"rtsp://${", "rtsp://${}@host", "rtsp://${a b}@host", "${A"})
    EXPECT_FALSE(with_environment(wrong)) << wrong;
}

}  // namespace
}  // namespace tideline
