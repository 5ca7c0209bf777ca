// Goal: who asks for a moment has the camera's newest picture, the same one however often the moment is asked for, and one
// sentence where there is none. Method: a camera whose pictures the test hands over; waited for, never timed.
#include "node/streams/camera_pictures.h"

#include <vector>

#include <gmock/gmock.h>

namespace tideline::streams {
namespace {

using std::chrono::milliseconds;
using testing::HasSubstr;

// What a camera shows, to each who opens it from its last picture on.
struct Scene {
  std::mutex mutex;
  std::vector<std::string> pictures;
  bool has_ended = false;
  int opened = 0;
  double rate_hz = 0;
  void show(std::string picture) {
    const std::lock_guard lock(mutex);
    pictures.push_back(std::move(picture));
  }
};

class SceneCamera final : public camera::FrameReader {
 public:
  explicit SceneCamera(Scene& scene) : scene_(scene) {
    const std::lock_guard lock(scene_.mutex);
    next_ = scene_.pictures.size() - std::min<std::size_t>(1, scene_.pictures.size());
  }
  std::optional<camera::Frame> wait(SteadyTime, const CancelToken& cancel) override {
    (void)cancel.wait_for(milliseconds(1));
    const std::lock_guard lock(scene_.mutex);
    if (next_ == scene_.pictures.size()) return std::nullopt;
    return camera::Frame{scene_.pictures[next_++], 5};
  }
  camera::CameraState state() const override {
    const std::lock_guard lock(scene_.mutex);
    return {.has_ended = scene_.has_ended, .trouble = "connection refused"};
  }

 private:
  Scene& scene_;
  std::size_t next_ = 0;
};

class CameraPicturesTest : public ::testing::Test {
 protected:
  Result<std::string> ask(std::uint64_t number, milliseconds age = std::chrono::minutes(10), const std::string& camera = "door",
                          milliseconds patience = std::chrono::minutes(1)) {
    auto picture = pictures_.picture({.camera = camera, .age_max = age, .number = number}, deadline_in(patience), CancelToken());
    if (!picture) return picture.error();
    return **picture;
  }
  Scene scene_;
  CameraPictures pictures_{{{"door", {.address = "made up"}}},
                           [this](const camera::CameraSettings& settings) -> Result<std::unique_ptr<camera::FrameReader>> {
                             ++scene_.opened;
                             scene_.rate_hz = settings.rate_hz;
                             return std::unique_ptr<camera::FrameReader>(std::make_unique<SceneCamera>(scene_));
                           }};
};

TEST_F(CameraPicturesTest, AMomentHasOnePicture) {
  scene_.show("first");
  EXPECT_EQ(*ask(1), "first");
  scene_.show("second");
  std::uint64_t number = 2;
  while (*ask(number) == "first") ++number;
  EXPECT_EQ(*ask(number), "second");
  if (number < 16) {
    EXPECT_EQ(*ask(1, milliseconds(0)), "first");
  }
  EXPECT_EQ(scene_.opened, 1);
  // Nobody has asked for that one.
  EXPECT_THAT(ask(number + 1, milliseconds(0)).error().message, HasSubstr("no longer has the requested frame"));
}

TEST_F(CameraPicturesTest, APictureMayBeTooOld) {
  scene_.show("first");
  EXPECT_EQ(*ask(1), "first");
  // It is read more often now, and so opened again.
  EXPECT_EQ(*ask(2, std::chrono::minutes(1)), "first");
  EXPECT_EQ(scene_.opened, 2);
  EXPECT_DOUBLE_EQ(scene_.rate_hz, 2.0 / 60);
  const auto is_old = [&] {
    for (std::uint64_t number = 3;; ++number) {
      scene_.show("second");
      // As soon as it is there it is a millisecond old.
      if (const auto picture = ask(number, milliseconds(1)); !picture) return picture.error().message;
    }
  };
  EXPECT_THAT(is_old(), HasSubstr("s old: connection refused"));
}

TEST_F(CameraPicturesTest, WhatHasNoPictureIsOneSentence) {
  EXPECT_THAT(ask(1, milliseconds(500), "dor").error().message, HasSubstr("has no camera 'dor'; did you mean 'door'?"));
  const Error none = ask(1, milliseconds(500), "door", milliseconds(20)).error();
  EXPECT_EQ(none.code, ErrorCode::kOverloaded);
  EXPECT_THAT(none.message, HasSubstr("camera 'door' has not delivered a frame yet"));
  {
    const std::lock_guard lock(scene_.mutex);
    scene_.has_ended = true;
  }
  const Error over = ask(2).error();
  EXPECT_EQ(over.code, ErrorCode::kUnsupported);
  EXPECT_THAT(over.message, HasSubstr("the video of camera 'door' has ended"));
}

}  // namespace
}  // namespace tideline::streams
