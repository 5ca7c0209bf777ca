#include "node/streams/cameras_file.h"

#include <cstdlib>
#include <fstream>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/platform/temp_folder.h"

namespace tideline::streams {
namespace {

using testing::HasSubstr;
using testing::Not;

TEST(CamerasFile, NamesAddressesAndOptions) {
  const auto cameras = parse_cameras(
      "door: rtsp://viewer:secret@192.0.2.30/stream1\nyard: {address: \"http://192.0.2.31/video.mjpg\", key_frames: true}\n",
      "c");
  ASSERT_TRUE(cameras) << cameras.error().message;
  EXPECT_EQ(cameras->at("door").address, "rtsp://viewer:secret@192.0.2.30/stream1");
  EXPECT_FALSE(cameras->at("door").key_frames);
  EXPECT_TRUE(cameras->at("yard").key_frames);
}

TEST(CamerasFile, ACameraHasItsOwnTimeout) {
  const auto cameras = parse_cameras("door: {address: /dev/video0, timeout: 30s}\nyard: /dev/video1\n", "c");
  ASSERT_TRUE(cameras) << cameras.error().message;
  EXPECT_EQ(cameras->at("door").timeout, std::chrono::seconds(30));
  EXPECT_EQ(cameras->at("yard").timeout, std::chrono::seconds(10));
  EXPECT_FALSE(parse_cameras("door: {address: /dev/video0, timeout: soon}", "c"));
}

TEST(CamerasFile, MistakesAreNamedWithoutPasswords) {
  const auto refusal = [](const std::string& yaml) {
    const auto cameras = parse_cameras(yaml, "cameras.yaml");
    return cameras ? std::string("accepted") : cameras.error().message;
  };
  EXPECT_THAT(refusal("door: ftp://viewer:secret@host/x"),
              AllOf(HasSubstr("cameras.yaml:1"), HasSubstr("ftp://host"), Not(HasSubstr("secret"))));
  EXPECT_THAT(refusal("'a/b': /dev/video0"), HasSubstr("a camera name must be"));
  EXPECT_THAT(refusal("door: {adress: /dev/video0}"), HasSubstr("address"));
  EXPECT_THAT(refusal("{}"), HasSubstr("expected cameras"));
}

TEST(CamerasFile, VariablesAreCheckedAndStayAsWritten) {
  auto folder = TempFolder::make("tideline-cameras");
  ASSERT_TRUE(folder);
  const std::string path = folder->path() + "/cameras.yaml";
  std::ofstream(path) << "door: ${TIDELINE_TEST_DOOR}\n";
  ::unsetenv("TIDELINE_TEST_DOOR");
  EXPECT_THAT(load_cameras(path).error().message, HasSubstr("door: an address uses the environment variable TIDELINE_TEST_DOOR"));
  ASSERT_EQ(::setenv("TIDELINE_TEST_DOOR", "ftp://192.0.2.30/secret", 1), 0);
  EXPECT_THAT(load_cameras(path).error().message, AllOf(HasSubstr("found '${TIDELINE_TEST_DOOR}'"), Not(HasSubstr("secret"))));
  ASSERT_EQ(::setenv("TIDELINE_TEST_DOOR", "rtsp://192.0.2.30/secret", 1), 0);
  EXPECT_EQ(load_cameras(path)->at("door").address, "${TIDELINE_TEST_DOOR}");
}

TEST(CamerasFile, VideoFilesLieBesideIt) {
  auto folder = TempFolder::make("tideline-cameras");
  ASSERT_TRUE(folder);
  std::ofstream(folder->path() + "/cameras.yaml") << "door: clip.mp4\nyard: /dev/video0\n";
  const auto cameras = load_cameras(folder->path() + "/cameras.yaml");
  ASSERT_TRUE(cameras) << cameras.error().message;
  EXPECT_EQ(cameras->at("door").address, folder->path() + "/clip.mp4");
  EXPECT_EQ(cameras->at("yard").address, "/dev/video0");
}

}  // namespace
}  // namespace tideline::streams
