// Goal: pictures come from real servers, and come back when those do. Method: the servers of tests/cameras on loopback, killed,
// silent, frozen, with passwords; everything is waited for, nothing is timed.
#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "core/platform/process.h"
#include "core/platform/temp_folder.h"
#include "runtime/camera/reading_fixture.h"
#include "runtime/camera/video_decoder.h"
#include "runtime/camera/video_piece.h"

namespace tideline::camera {
namespace {

using namespace reading;

TEST(CameraReading, RtspComesBackAfterItsCameraWasGone) {
  auto server = std::make_unique<Server>("rtsp_camera.py", std::vector<std::string>{"--image", photo()});
  const std::string port = server->port();
  const auto camera = open({.address = server->address, .rate_hz = 5});
  EXPECT_FALSE(camera->take());
  const auto frame = camera->wait(soon(), {});
  ASSERT_TRUE(frame) << camera->state().trouble;
  EXPECT_EQ(size_of(*frame), "320x240");
  const std::int64_t now_ms =
      std::chrono::duration_cast<std::chrono::milliseconds>(std::chrono::system_clock::now().time_since_epoch()).count();
  EXPECT_LE(frame->taken_ms, now_ms);
  EXPECT_GT(frame->taken_ms, now_ms - 60'000);
  EXPECT_TRUE(camera->state().is_up);

  server->kill();
  EXPECT_THAT(trouble_of(*camera), HasSubstr("rtsp://127.0.0.1:" + port + "/stream: "));
  EXPECT_FALSE(camera->state().is_up);
  (void)camera->take();
  server = std::make_unique<Server>("rtsp_camera.py", std::vector<std::string>{"--port", port});
  EXPECT_EQ(next_size(*camera), "320x240");
  EXPECT_TRUE(camera->state().is_up);
  EXPECT_EQ(camera->state().trouble, "");
}

TEST(CameraReading, RtspWithAPasswordThatNobodySees) {
  const Server server("rtsp_camera.py", {"--user", "me", "--password", "se/cr@t"});
  EXPECT_THAT(trouble_at(server.address), HasSubstr("requires a user and a password"));
  const std::string refused = trouble_at(server.with("me:wr0ng"));
  EXPECT_THAT(refused, HasSubstr("refuses this user and password"));
  EXPECT_THAT(refused, Not(HasSubstr("wr0ng")));
  const auto camera = open({.address = server.with("me:se/cr@t"), .key_frames = true});
  EXPECT_EQ(next_size(*camera), "320x240");
  // What everybody on this machine can read of processes.
  int readers = 0;
  for (const auto& process : std::filesystem::directory_iterator("/proc"))
    for (const char* file : {"cmdline", "environ"})
      if (const std::string name = process.path().filename(); name.find_first_not_of("0123456789") == std::string::npos) {
        std::ifstream opened(process.path() / file);
        const std::string text(std::istreambuf_iterator<char>(opened), {});
        readers += text.find("tideline-camera") == std::string::npos ? 0 : 1;
        EXPECT_EQ(text.find("me:se/cr@t"), std::string::npos) << process.path() / file;
      }
  EXPECT_GT(readers, 0);
}

TEST(CameraReading, MotionJpegByRtspIsPassedOnAlsoOverTls) {
  const Server server("rtsp_camera.py", {"--codec", "mjpeg", "--size", "640x480", "--tls"});
  EXPECT_THAT(server.address, testing::StartsWith("rtsps://"));
  EXPECT_EQ(next_size(*open({.address = server.address})), "640x480");
}

TEST(CameraReading, VideoIsDecodedElsewhereAndGoesOnFromAKeyFrameAfterALoss) {
  const Server server("rtsp_camera.py", {"--fps", "20", "--key-frames", "40"});
  const auto camera = open({.address = server.address, .rate_hz = 5, .video = true});
  VideoDecoder decoder;
  const auto next = [&]() -> std::string {
    const auto frame = camera->wait(soon(), {});
    if (!frame) return "no frame: " + camera->state().trouble;
    EXPECT_TRUE(is_video_piece(frame->bytes));
    const auto jpeg = decoder.picture(frame->bytes, soon(), {});
    return jpeg ? size_of({*jpeg}) : jpeg.error().message;
  };
  for (int i = 0; i < 4; ++i) ASSERT_EQ(next(), "320x240") << i;
  // What was given out is lost, until the next key frame or for as long as nobody says so.
  for (bool is_lost = false; !is_lost;) {
    const auto lost = camera->wait(soon(), {});
    ASSERT_TRUE(lost);
    const auto after = camera->wait(soon(), {});
    ASSERT_TRUE(after);
    if (parse_video_piece(after->bytes)->begins_anew) continue;
    const auto refused = decoder.picture(after->bytes, soon(), {});
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().code, ErrorCode::kOverloaded);
    is_lost = true;
  }
  camera->begin_anew();
  for (int i = 0; i < 3; ++i) ASSERT_EQ(next(), "320x240") << i;
}

TEST(CameraReading, ACodecThatNothingDecodes) {
  const Server server("rtsp_camera.py", {"--codec", "unknown"});
  EXPECT_THAT(trouble_at(server.address), HasSubstr("set the camera to H.264"));
}

TEST(CameraReading, HttpGivesSnapshotsAndStreams) {
  const Server server("http_camera.py", {photo(), "--user", "me", "--password", "secret"});
  std::ifstream original(photo(), std::ios::binary);
  const std::string bytes(std::istreambuf_iterator<char>(original), {});
  for (const std::string path : {"/snapshot.jpg?user=me", "/mjpeg"}) {
    SCOPED_TRACE(path);
    const auto camera = open({.address = server.with("me:secret") + path, .rate_hz = 5});
    const auto first = camera->wait(soon(), {});
    ASSERT_TRUE(first) << camera->state().trouble;
    // Not decoded on the way: the camera's own bytes, behind the number that makes each new.
    EXPECT_EQ(first->bytes.substr(first->bytes.size() - 5000), bytes.substr(bytes.size() - 5000));
    EXPECT_EQ(next_size(*camera), "640x427");
  }
  EXPECT_THAT(trouble_at(server.address + "/mjpeg"), HasSubstr("requires a user and a password"));
  EXPECT_THAT(trouble_at(server.with("me:secret") + "/page"), HasSubstr("a web page instead of images"));
  EXPECT_THAT(trouble_at(server.with("me:secret") + "/nothing"), HasSubstr("no stream at this path"));
}

TEST(CameraReading, ADamagedFrameCostsThatFrameOnly) {
  const Server server("http_camera.py", {photo(), "--fps", "50"});
  const auto camera = open({.address = server.address + "/damaged"});
  while (camera->state().bad < 3) ASSERT_EQ(next_size(*camera), "640x427");
  EXPECT_TRUE(camera->state().is_up);
}

// The device is played by tests/cameras/v4l2_device.cpp within the program that reads it.
TEST(CameraReading, DevicesSendJpegsOrPixels) {
  ::setenv("LD_PRELOAD", TIDELINE_TEST_DEVICE, 1);
  const auto raw = open({.address = "/dev/video0"});
  EXPECT_EQ(next_size(*raw), "64x48");
  ::setenv("TIDELINE_TEST_PICTURE", photo().c_str(), 1);
  const auto jpeg = open({.address = "/dev/video0"});
  EXPECT_EQ(next_size(*jpeg), "640x427");
  ::unsetenv("LD_PRELOAD");
  ::unsetenv("TIDELINE_TEST_PICTURE");
}

TEST(CameraReading, AFileComesOnceAndEnds) {
  const TempFolder folder = std::move(*TempFolder::make("tideline-camera"));
  const std::string clip = folder.path() + "/a clip";
  const auto made = run_program({source("tests/cameras/rtsp_camera.py"), "--file", clip}, soon());
  ASSERT_TRUE(made) << made.error().message;
  const auto camera = open({.address = clip});
  const auto keys_here = open({.address = clip, .key_frames = true});
  const auto keys_there = open({.address = clip, .key_frames = true, .video = true});
  std::vector<std::string> keys, pieces;
  int frames = 0;
  for (; const auto frame = camera->wait(soon(), {}); ++frames) {
    EXPECT_EQ(size_of(*frame), "320x240");
    if (const auto key = keys_here->take()) keys.push_back(key->bytes);
    if (const auto key = keys_there->take()) pieces.push_back(key->bytes);
  }
  const CameraState state = camera->state();
  EXPECT_TRUE(state.has_ended);
  EXPECT_EQ(state.trouble, "");
  EXPECT_EQ(state.frames, 30U);
  EXPECT_GT(frames, 0);
  EXPECT_LE(frames, 30);
  const auto slow = open({.address = clip, .rate_hz = 2});
  while (slow->wait(soon(), {})) {
  }
  EXPECT_NEAR(static_cast<double>(slow->state().frames), 6, 1);

  // Its key frames, decoded in one place and in another, are the same pictures to the byte.
  std::vector<std::string> decoded;
  while (const auto key = keys_here->wait(soon(), {})) keys.push_back(key->bytes);
  while (const auto key = keys_there->wait(soon(), {})) pieces.push_back(key->bytes);
  VideoDecoder decoder;
  for (const std::string& piece : pieces) {
    const auto jpeg = decoder.picture(piece, soon(), {});
    ASSERT_TRUE(jpeg) << jpeg.error().message;
    decoded.push_back(*jpeg);
  }
  EXPECT_EQ(decoded.size(), 3U);
  EXPECT_TRUE(decoded == keys);

  const std::string text = folder.path() + "/text.mp4";
  std::ofstream(text) << "This is no video.";
  const auto wrong = open({.address = text});
  EXPECT_FALSE(wrong->wait(soon(), {}));
  EXPECT_TRUE(wrong->state().has_ended);
  EXPECT_THAT(wrong->state().trouble, HasSubstr("text.mp4: "));
}

TEST(CameraReading, H265IsReadAndTravelsToo) {
  const TempFolder folder = std::move(*TempFolder::make("tideline-camera"));
  const std::string clip = folder.path() + "/clip.mp4";
  const auto made =
      run_program({"ffmpeg", "-v", "error", "-f", "lavfi", "-i", "testsrc=size=320x240:rate=20:duration=1", "-pix_fmt", "yuv420p",
                   "-c:v", "libx265", "-x265-params", "log-level=none:bframes=0:keyint=10", clip},
                  soon());
  ASSERT_TRUE(made) << made.error().message;
  const auto here = open({.address = clip});
  const auto there = open({.address = clip, .video = true});
  EXPECT_EQ(next_size(*here), "320x240");
  VideoDecoder decoder;
  int pictures = 0;
  for (; const auto piece = there->wait(soon(), {}); ++pictures) {
    ASSERT_TRUE(is_video_piece(piece->bytes));
    const auto jpeg = decoder.picture(piece->bytes, soon(), {});
    ASSERT_TRUE(jpeg) << jpeg.error().message;
    EXPECT_EQ(size_of({*jpeg}), "320x240");
  }
  EXPECT_GT(pictures, 0);
}

TEST(CameraReading, SaysWhatIsWrongWithAnAddress) {
  EXPECT_THAT(trouble_at("rtsp://127.0.0.1:1/stream"), HasSubstr("connection refused"));
  EXPECT_THAT(trouble_at("http://camera.invalid/snapshot.jpg"), HasSubstr("host name not found"));
  for (const auto& [address, what, code] : std::vector<std::tuple<std::string, std::string, ErrorCode>>{
           {"ftp://me:secret@host/a.mp4", "expected rtsp://HOST/PATH", ErrorCode::kInvalidArgument},
           {"", "expected rtsp://HOST/PATH", ErrorCode::kInvalidArgument},
           {"rtsp://host/a\r\nPLAY", "one line", ErrorCode::kInvalidArgument},
           {"rtsp://host/" + std::string(4000, 'a'), "at most", ErrorCode::kInvalidArgument},
           {"/nowhere/clip.mp4", "no video file", ErrorCode::kNotFound}}) {
    const auto camera = Camera::open({.address = address});
    ASSERT_FALSE(camera) << address;
    EXPECT_EQ(camera.error().code, code);
    EXPECT_THAT(camera.error().message, HasSubstr(what));
    EXPECT_THAT(camera.error().message, Not(HasSubstr("secret")));
  }
}

TEST(CameraReading, WaitingEndsWhenItIsCancelled) {
  const Server server("http_camera.py", {photo(), "--silent"});
  const auto camera = open({.address = server.address});
  const CancelToken cancel;
  std::thread other([&] { cancel.cancel(); });
  EXPECT_FALSE(camera->wait(soon(), cancel));
  other.join();
  EXPECT_FALSE(camera->wait(std::chrono::steady_clock::now(), {}));
}

}  // namespace
}  // namespace tideline::camera
