// Goal: the model sees what a player shows, at the rate that was asked for. Method: short clips, whose pictures are compared with
// those of the ffmpeg program.
#include <array>
#include <cmath>
#include <span>

#include "core/image/image.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "runtime/camera/frame_scale.h"
#include "runtime/camera/frame_video.h"
#include "runtime/camera/reading_fixture.h"
#include "runtime/camera/video_decoder.h"
#include "runtime/camera/video_piece.h"

namespace tideline::camera {
namespace {

using namespace reading;

class VideoReading : public testing::Test {
 protected:
  std::string file(const std::string& name) const { return folder_.path() + "/" + name; }

  // One frame in which no two corners look alike, and nothing is black.
  std::string clip(const std::string& name, const std::string& size, std::vector<std::string> options = {}) const {
    options.insert(options.begin(), {"-f", "lavfi", "-i", "color=s=" + size + ",format=gbrp,geq=r=90+140*X/W:g=90+140*Y/H:b=150",
                                     "-frames:v", "1", "-pix_fmt", "yuv420p", "-threads", "1"});
    options.push_back(file(name));
    ffmpeg(options);
    return file(name);
  }

  // Writes a, b, c and d of the display matrix in the track header of an MP4 or MOV file.
  static void set_matrix(const std::string& path, const std::array<int, 4>& matrix) {
    std::string bytes = *read_file(path, 1 << 24);
    const std::size_t at = bytes.rfind("tkhd") + 44;
    constexpr std::array<std::size_t, 4> kPlaces{0, 4, 12, 16};
    for (std::size_t i = 0; i < matrix.size(); ++i)
      bytes.replace(at + kPlaces[i], 4, {static_cast<char>(matrix[i] >> 8), static_cast<char>(matrix[i]), 0, 0});
    ASSERT_TRUE(write_file_atomic(path, bytes));
  }

  void expect_as_ffmpeg_shows(const std::string& path, bool video = false) const {
    const auto camera = open({.address = path, .video = video});
    ffmpeg({"-i", path, "-frames:v", "1", "-vf", "scale='if(gt(sar,1),iw*sar,iw)':'if(gt(sar,1),ih,ih/if(sar,sar,1))'",
            "-pix_fmt", "rgb24", file("shown.png")});
    const auto frame = camera->wait(soon(), {});
    ASSERT_TRUE(frame) << camera->state().trouble;
    const auto seen = decode_image(std::as_bytes(std::span(frame->bytes)), PixelOrder::kRgb);
    ASSERT_TRUE(seen) << seen.error().message;
    const std::string png = *read_file(file("shown.png"), 1 << 24);
    const Image shown = std::move(*decode_image(std::as_bytes(std::span(png)), PixelOrder::kRgb));
    ASSERT_EQ(std::pair(seen->width, seen->height), std::pair(shown.width, shown.height));
    int worst = 0;
    for (std::size_t i = 0; i < shown.pixels.size(); ++i)
      worst = std::max(worst, std::abs(seen->view().pixels[i] - shown.view().pixels[i]));
    EXPECT_LE(worst, 16);
  }

  static std::string letterbox_scale(std::uint32_t side) {
    InputSection section;
    section.width = section.height = side;
    section.resize = ResizeMode::kLetterbox;
    return scale_of(section);
  }

  static std::string size_in(std::string_view image) {
    const auto info = image_info(std::as_bytes(std::span(image)));
    return info ? fmt::format("{}x{}", info->width, info->height) : info.error().message;
  }

  static std::uint64_t frames_of(Camera& camera) {
    while (camera.wait(soon(), {})) {
    }
    EXPECT_EQ(camera.state().trouble, "");
    return camera.state().frames;
  }

  const TempFolder folder_ = *TempFolder::make("tideline-camera");
};

TEST_F(VideoReading, EveryColumnOfEveryWidth) {
  for (const int width : {66, 68, 70, 854, 1366}) {
    SCOPED_TRACE(width);
    expect_as_ffmpeg_shows(clip("wide.mp4", fmt::format("{}x48", width)));
  }
  expect_as_ffmpeg_shows(clip("odd.avi", "85x47", {"-c:v", "ffv1"}));
}

TEST_F(VideoReading, KeptPacketsGiveTheSamePixelsElsewhere) {
  const std::string scale = letterbox_scale(64);
  for (const auto& [name, options] : std::vector<std::pair<std::string, std::vector<std::string>>>{
           {"plain.h264", {"-bf", "0"}},
           {"reordered.mp4", {"-x264-params", "bframes=3:b-adapt=0"}},
           {"closed.mp4", {"-c:v", "libx265", "-x265-params", "log-level=none:b-adapt=0:bframes=3:open-gop=0"}},
           {"open.mp4", {"-c:v", "libx265", "-x265-params", "log-level=none:b-adapt=0:bframes=3"}}}) {
    SCOPED_TRACE(name);
    std::vector<std::string> words{"-f", "lavfi", "-i", "testsrc2=s=160x96:r=100:d=0.6", "-pix_fmt", "yuv420p", "-g", "15"};
    words.insert(words.end(), options.begin(), options.end());
    words.push_back(file(name));
    ffmpeg(words);
    for (const double rate_hz : {0, 30, 4}) {
      const auto camera =
          open({.address = file(name), .rate_hz = rate_hz, .demand = demand_for(scale, false), .keeps_video = true});
      VideoDecoder decoder;
      std::optional<std::uint64_t> next;
      int compared = 0;
      while (const auto frame = camera->wait(soon(), {})) {
        // Only an open group has frames that are shown before its key frame, and they travel as JPEG.
        EXPECT_TRUE(frame->video || name == "open.mp4") << rate_hz << "/s, picture " << compared;
        const auto piece = frame->video ? frame->video->piece(next, scale) : std::nullopt;
        if (!piece) continue;
        const auto picture = decoder.picture(*piece, soon(), {});
        ASSERT_TRUE(picture) << rate_hz << "/s: " << picture.error().message;
        EXPECT_TRUE(*picture == *frame->scaled.at(0).png) << rate_hz << "/s, picture " << compared;
        next = frame->video->end();
        ++compared;
      }
      EXPECT_GT(compared, 0) << rate_hz << "/s";
    }
  }
  const std::string turned = clip("turned.mp4", "96x48");
  set_matrix(turned, {0, 1, -1, 0});
  EXPECT_EQ(open({.address = turned, .keeps_video = true})->wait(soon(), {}).value().video, nullptr);
}

TEST_F(VideoReading, EveryRotationAndMirror) {
  const std::string path = clip("phone.mp4", "96x48");
  for (const std::array<int, 4> matrix :
       {std::array{-1, 0, 0, 1}, {-1, 0, 0, -1}, {1, 0, 0, -1}, {0, 1, 1, 0}, {0, 1, -1, 0}, {0, -1, -1, 0}, {0, -1, 1, 0}}) {
    SCOPED_TRACE(testing::PrintToString(matrix));
    set_matrix(path, matrix);
    expect_as_ffmpeg_shows(path);
  }
  const std::string jpegs = clip("jpegs.mov", "96x48", {"-c:v", "mjpeg", "-pix_fmt", "yuvj420p", "-q:v", "2"});
  set_matrix(jpegs, {0, 1, -1, 0});
  expect_as_ffmpeg_shows(jpegs);
}

TEST_F(VideoReading, PixelsThatAreNotSquare) {
  const std::string path = clip("narrow.mp4", "48x64", {"-vf", "setsar=2", "-bf", "0"});
  expect_as_ffmpeg_shows(path);
  set_matrix(path, {0, 1, -1, 0});
  expect_as_ffmpeg_shows(path);
  // Only the bitstream says it. Such video does not travel undecoded.
  expect_as_ffmpeg_shows(clip("narrow.h264", "48x64", {"-vf", "setsar=2", "-bf", "0"}), true);
}

TEST_F(VideoReading, ScaledFramesEqualTheResizedWholeOne) {
  const std::string path = clip("scaled.mp4", "192x120", {"-vf", "setsar=2"});
  for (const auto& [matrix, size] : {std::pair{std::array{1, 0, 0, 1}, "64x20"}, {{0, 1, -1, 0}, "20x64"}}) {
    set_matrix(path, matrix);
    const auto frame =
        open({.address = path, .demand = {.scales = {letterbox_scale(64), letterbox_scale(50)}}})->wait(soon(), {});
    ASSERT_TRUE(frame && frame->is_whole && frame->scaled.size() == 2);
    EXPECT_EQ(size_in(*frame->scaled[0].png), size);
    const Image whole = std::move(*decode_image(std::as_bytes(std::span(frame->bytes)), PixelOrder::kRgb));
    for (const ScaledFrame& scaled : frame->scaled) {
      const Image seen = std::move(*decode_image(std::as_bytes(std::span(*scaled.png)), PixelOrder::kRgb));
      const Image resized = std::move(*resize_image(whole.view(), seen.width, seen.height, Fit::kStretch));
      int worst = 0;
      for (std::size_t i = 0; i < seen.pixels.size(); ++i)
        worst = std::max(worst, std::abs(seen.view().pixels[i] - resized.view().pixels[i]));
      EXPECT_LE(worst, 8);
    }
  }
}

TEST_F(VideoReading, TheScaleFollowsAChangeOfSize) {
  const std::string first = *read_file(clip("first.h264", "128x64"), 1 << 24);
  ASSERT_TRUE(write_file_atomic(file("both.h264"), first + *read_file(clip("second.h264", "64x256"), 1 << 24)));
  const auto camera = open({.address = file("both.h264"), .demand = demand_for(letterbox_scale(32), false)});
  std::optional<Frame> last;
  while (auto frame = camera->wait(soon(), {})) last = std::move(frame);
  ASSERT_TRUE(last && last->scaled.size() == 1);
  EXPECT_EQ(camera->state().frames, 2U);
  EXPECT_FALSE(last->is_whole);
  EXPECT_EQ(size_in(last->bytes), "64x256");
  EXPECT_EQ(size_in(*last->scaled[0].png), "8x32");
  // What plans count is what a link would carry.
  const FrameFormat format{
      .width = 64, .height = 256, .is_scaled = true, .jpeg_bytes = jpeg_of_scaled(*last->scaled[0].png, last->bytes)->size()};
  EXPECT_EQ(camera->state().load.format, format);
}

TEST_F(VideoReading, ARunningCameraFollowsItsDemand) {
  const Server server("rtsp_camera.py", {});
  const CameraSettings settings{.address = server.address, .demand = demand_for(letterbox_scale(32), false)};
  const auto camera = open(settings);
  const auto shows = [&](bool is_whole, std::size_t scales) {
    const SteadyTime end = soon();
    while (const auto frame = camera->wait(end, {}))
      if (frame->is_whole == is_whole && frame->scaled.size() == scales) return true;
    return false;
  };
  EXPECT_TRUE(shows(false, 1));
  camera->want({.scales = {letterbox_scale(32), letterbox_scale(64)}, .whole = true});
  EXPECT_TRUE(shows(true, 2));
  camera->want(demand_for("no section", false));
  EXPECT_TRUE(shows(true, 0));
}

TEST_F(VideoReading, FilesWithoutTimestampsGoByTheirFrameRate) {
  std::vector<std::unique_ptr<Camera>> cameras;
  for (const auto& [name, rate] : {std::pair{"a.h264", "50"}, {"a.h265", "10"}, {"a.mjpeg", "25"}}) {
    ffmpeg({"-f", "lavfi", "-i", fmt::format("testsrc=s=64x48:r={}:d=2", rate), "-pix_fmt", "yuvj420p", file(name)});
    cameras.push_back(open({.address = file(name), .rate_hz = 4}));
  }
  for (const auto& camera : cameras) EXPECT_NEAR(static_cast<double>(frames_of(*camera)), 8, 1);
}

TEST_F(VideoReading, KeyFramesThatDoNotFitTheRateDoNotChangeWhichFramesAreTaken) {
  // Without loss, so that both files have the same pictures.
  for (const std::string distance : {"15", "1000"}) {
    ffmpeg({"-f", "lavfi", "-i", "testsrc=s=64x48:r=50:d=2", "-pix_fmt", "yuv420p", "-qp", "0", "-bf", "0", "-g", distance,
            "-sc_threshold", "0", file(distance + ".mp4")});
  }
  const auto last_frame = [&](const std::string& name) {
    const auto camera = open({.address = file(name), .rate_hz = 2.4});
    std::string last;
    while (const auto frame = camera->wait(soon(), {})) last = frame->bytes;
    return last;
  };
  const std::string expected = last_frame("1000.mp4");
  EXPECT_FALSE(expected.empty());
  EXPECT_TRUE(last_frame("15.mp4") == expected);
}

TEST_F(VideoReading, TheRateHoldsWhenAKeyFrameIsOverdue) {
  ffmpeg({"-f", "lavfi", "-i", "testsrc=s=64x48:r=50:d=2", "-pix_fmt", "yuv420p", "-bf", "0", "-g", "1000", "-sc_threshold", "0",
          "-forced-idr", "1", "-force_key_frames", "0,0.2,0.3", file("uneven.mp4")});
  const auto here = open({.address = file("uneven.mp4"), .rate_hz = 5});
  const auto there = open({.address = file("uneven.mp4"), .rate_hz = 5, .video = true});
  VideoDecoder decoder;
  while (const auto piece = there->wait(soon(), {})) {
    ASSERT_TRUE(is_video_piece(piece->bytes));
    const auto jpeg = decoder.picture(piece->bytes, soon(), {});
    ASSERT_TRUE(jpeg) << jpeg.error().message;
  }
  for (Camera* camera : {here.get(), there.get()}) {
    EXPECT_NEAR(static_cast<double>(frames_of(*camera)), 10, 1);
    EXPECT_EQ(camera->state().bad, 0U);
  }
}

}  // namespace
}  // namespace tideline::camera
