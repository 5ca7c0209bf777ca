// Goal: what decides about frames, addresses and messages without a camera. Method: tables, and streams by their times alone.
#include <cmath>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/base/address_parts.h"
#include "core/endpoints/camera_limits.h"
#include "runtime/camera/camera_link.h"
#include "runtime/camera/frame_rules.h"
#include "runtime/camera/video_group.h"
#include "runtime/camera/video_piece.h"

namespace tideline::camera {
namespace {

using namespace std::chrono_literals;

TEST(CameraAddress, ShowsNoCredentialsHoweverTheyAreWritten) {
  for (const auto& [address, shown] : std::vector<std::pair<std::string, std::string>>{
           {"rtsp://192.0.2.30/stream1", "rtsp://192.0.2.30/stream1"},
           {"rtsp://192.0.2.30:554/stream1", "rtsp://192.0.2.30:554/stream1"},
           {"rtsp://me:secret@192.0.2.30/stream1", "rtsp://192.0.2.30/stream1"},
           {"rtsp://secret@192.0.2.30/stream1", "rtsp://192.0.2.30/stream1"},
           {"rtsp://me:se@cret@192.0.2.30/stream1", "rtsp://192.0.2.30/stream1"},
           {"rtsp://me:se/cret@192.0.2.30/stream1", "rtsp://192.0.2.30/stream1"},
           {"rtsp://me:se?cret#@192.0.2.30/stream1", "rtsp://192.0.2.30/stream1"},
           {"rtsp://me:s@e/cr@et@192.0.2.30/", "rtsp://192.0.2.30/"},
           {"me:secret@192.0.2.30/clip.mp4", "..@192.0.2.30/clip.mp4"},
           {"http://[2001:db8::1]:80/a.jpg", "http://[2001:db8::1]:80/a.jpg"},
           {"http://192.0.2.30/snap.cgi?user=me&pwd=secret", "http://192.0.2.30/snap.cgi?.."},
           {"rtsp://192.0.2.30/user=me_password=secret", "rtsp://192.0.2.30/user=.."},
           {"/dev/video0", "/dev/video0"},
           {"a=b/clip@home.mp4", "a=b/clip@home.mp4"}}) {
    EXPECT_EQ(without_credentials(address), shown) << address;
    EXPECT_EQ(shown.find("secret"), std::string::npos);
  }
}

TEST(CameraAddress, PasswordsReachTheCameraAsTheyAre) {
  EXPECT_EQ(url_of("rtsp://me:se/c?r#e@t@192.0.2.30/stream1"), "rtsp://me:se%2Fc%3Fr%23e%40t@192.0.2.30/stream1");
  EXPECT_EQ(url_of("rtsp://me:se%40cret@192.0.2.30/a@b"), "rtsp://me:se%40cret@192.0.2.30/a@b") << "what is written so already";
  EXPECT_EQ(url_of("http://192.0.2.30:80/a?mail=me@home"), "http://192.0.2.30:80/a?mail=me@home");
}

TEST(CameraAddress, SaysByItsFormWhatItNames) {
  for (const auto& [address, kind] :
       std::vector<std::pair<std::string, AddressKind>>{{"rtsp://a/b", AddressKind::kRtsp},
                                                        {"RTSPS://a/b", AddressKind::kRtsp},
                                                        {"https://a/b.jpg", AddressKind::kHttp},
                                                        {"/dev/video0", AddressKind::kDevice},
                                                        {"/dev/v4l/by-id/usb-1-video-index0", AddressKind::kDevice},
                                                        {"/dev/unplugged-camera", AddressKind::kDevice},
                                                        {"/dev/shm/clip.mjpeg", AddressKind::kFile},
                                                        {"/dev/shm/pictures", AddressKind::kNone},
                                                        {"/dev/null", AddressKind::kNone},
                                                        {"clips/Yard.MP4", AddressKind::kFile},
                                                        {"ftp://a/b.mp4", AddressKind::kNone},
                                                        {"pictures", AddressKind::kNone},
                                                        {"picture.jpg", AddressKind::kNone},
                                                        {"", AddressKind::kNone}})
    EXPECT_EQ(address_kind(address), kind) << address;
}

TEST(CameraLink, SettingsArriveAsTheyLeft) {
  const CameraSettings settings{
      .address = "rtsp://me:a b\xff@host/", .rate_hz = 0.1, .key_frames = true, .video = true, .timeout = 1500ms};
  const auto read = parse_settings(settings_text(settings));
  ASSERT_TRUE(read) << read.error().message;
  EXPECT_EQ(read->address, settings.address);
  EXPECT_EQ(read->rate_hz, settings.rate_hz);
  EXPECT_TRUE(read->key_frames);
  EXPECT_TRUE(read->video);
  EXPECT_EQ(read->timeout, settings.timeout);
  for (const char* text : {"", "1", "1 0 0 5", "-1 0 0 5\na", "nan 0 0 5\na", "1 0 0 0\na", "1 0 0 5 7\na", "x 0 0 5\na"})
    EXPECT_FALSE(parse_settings(text)) << text;
}

std::string message(Message::Kind kind, std::int64_t number, const std::string& bytes) {
  const auto head = message_head(kind, number, static_cast<std::uint32_t>(bytes.size()));
  return std::string(head.data(), head.size()) + bytes;
}

Result<std::vector<Message>> read_all(std::string_view stream, std::size_t piece) {
  MessageReader reader;
  std::vector<Message> messages;
  while (!stream.empty()) {
    const std::span<char> room = reader.room();
    const std::size_t count = std::min({piece, room.size(), stream.size()});
    stream.copy(room.data(), count);
    stream.remove_prefix(count);
    TIDELINE_TRY(auto made, reader.filled(count));
    if (made) messages.push_back(std::move(*made));
  }
  return messages;
}

TEST(CameraLink, MessagesComeWholeWhateverThePieces) {
  const std::string jpeg = "\xff\xd8 a picture \xff\xd9";
  const std::string stream = message(Message::Kind::kWaiting, 0, "") + message(Message::Kind::kFrame, 1'798'083'708'347, jpeg) +
                             message(Message::Kind::kDamage, 2, "") + message(Message::Kind::kTrouble, 0, "it is away") +
                             message(Message::Kind::kEnd, 0, "");
  for (const std::size_t piece : {1, 7, 1000}) {
    const auto messages = read_all(stream, piece);
    ASSERT_TRUE(messages) << messages.error().message;
    EXPECT_THAT(*messages, testing::ElementsAre(
                               Message{Message::Kind::kWaiting, 0, ""}, Message{Message::Kind::kFrame, 1'798'083'708'347, jpeg},
                               Message{Message::Kind::kDamage, 2, ""}, Message{Message::Kind::kTrouble, 0, "it is away"},
                               Message{Message::Kind::kEnd, 0, ""}));
  }
}

TEST(CameraLink, NothingIsTakenFromANumberThatIsTooLarge) {
  const auto head = [](Message::Kind kind, std::int64_t number, std::uint32_t length) {
    const auto bytes = message_head(kind, number, length);
    return std::string(bytes.data(), bytes.size());
  };
  for (const std::string& wrong :
       {head(Message::Kind::kFrame, 0, 0xffffffff), head(Message::Kind::kTrouble, 0, 100'000), head(Message::Kind::kEnd, 0, 1),
        head(static_cast<Message::Kind>(0), 0, 0), head(static_cast<Message::Kind>(17), 0, 0),
        head(Message::Kind::kDamage, -1, 0), head(Message::Kind::kFrame, 0, 0), message(Message::Kind::kFrame, 0, "no picture"),
        message(Message::Kind::kVideo, 0, "no video")})
    EXPECT_EQ(read_all(wrong, 100).error().code, ErrorCode::kCorrupt);
}

std::string frame(std::uint64_t number, bool is_key) {
  const std::string bytes = std::to_string(number);
  return write_video_piece(
      {.begins_anew = is_key, .first = number, .width = 320, .height = 240, .setup = is_key ? "setup" : "", .frames = {bytes}});
}

TEST(VideoPiece, ArrivesAsItLeftAndNothingElseIsOne) {
  const VideoPiece piece{.codec = VideoPiece::Codec::kH265,
                         .begins_anew = true,
                         .first = 1ULL << 60,
                         .width = 1920,
                         .height = 1080,
                         .setup = "parameters",
                         .frames = {"one", "two", "3"}};
  const std::string bytes = write_video_piece(piece);
  const auto read = parse_video_piece(bytes);
  ASSERT_TRUE(read) << read.error().message;
  EXPECT_EQ(*read, piece);
  EXPECT_FALSE(parse_video_piece(bytes + "x"));
  for (std::size_t size = 0; size < bytes.size(); ++size) EXPECT_FALSE(parse_video_piece(bytes.substr(0, size))) << size;
  // Version, codec, flag, zeros, and numbers that are too large.
  for (const std::size_t at : {7, 8, 9, 10, 11, 15, 27, 31, 35}) {
    std::string wrong = bytes;
    wrong[at] = '\x7f';
    EXPECT_FALSE(parse_video_piece(wrong)) << at;
  }
}

// What a decoder would have of a piece: "7+ 8 9" is a key frame and two more.
std::string numbers(const std::optional<Frame>& taken) {
  if (!taken) return "none";
  const auto piece = parse_video_piece(taken->bytes);
  std::string text = fmt::format("{}{}", fmt::join(piece->frames, " "), piece->begins_anew ? " anew" : "");
  return piece->first == std::stoull(std::string(piece->frames.front())) ? text : "misnamed";
}

TEST(VideoGroup, GivesWhatADecoderLacks) {
  VideoGroup group;
  EXPECT_FALSE(group.add(frame(6, false), true, 0)) << "nothing to build on";
  EXPECT_TRUE(group.add(frame(7, true), false, 0));
  EXPECT_EQ(numbers(group.take()), "none");
  EXPECT_TRUE(group.add(frame(8, false), true, 80));
  EXPECT_TRUE(group.add(frame(9, false), false, 90));
  const auto first = group.take();
  EXPECT_EQ(numbers(first), "7 8 anew");
  EXPECT_EQ(first->taken_ms, 80);
  EXPECT_EQ(numbers(group.take()), "none");
  EXPECT_TRUE(group.add(frame(10, false), true, 100));
  EXPECT_EQ(numbers(group.take()), "9 10");
  EXPECT_TRUE(group.add(frame(11, false), true, 110));
  group.begin_anew();
  EXPECT_EQ(numbers(group.take()), "7 8 9 10 11 anew");
  EXPECT_TRUE(group.add(frame(12, false), true, 120));
  EXPECT_TRUE(group.add(frame(13, true), false, 130));
  EXPECT_EQ(numbers(group.take()), "13 anew") << "instead of the picture that nobody had taken";
  EXPECT_FALSE(group.add(frame(15, false), true, 150)) << "one is missing";
  EXPECT_FALSE(group.add("no video", true, 150));
  EXPECT_TRUE(group.add(frame(16, true), true, 160));
  EXPECT_EQ(numbers(group.take()), "16 anew");
}

// How many of the frames of `seconds` at `camera_hz`, which tick unevenly, are wanted.
int wanted(double camera_hz, double rate_hz, double seconds, double start = 0) {
  Pace pace(rate_hz);
  int count = 0;
  for (int i = 0; i < camera_hz * seconds; ++i)
    count += pace.wants(start + i / camera_hz + (i % 3 - 1) * 0.1 / camera_hz) ? 1 : 0;
  return count;
}

TEST(Pace, KeepsTheWantedRateWhateverTheCameraHas) {
  EXPECT_EQ(wanted(25, 0, 10), 250);
  EXPECT_NEAR(wanted(25, 5, 10), 50, 1);
  EXPECT_NEAR(wanted(25, 10, 10), 100, 1) << "that divides nothing";
  EXPECT_NEAR(wanted(30, 30, 10), 300, 2) << "as many as there are";
  EXPECT_NEAR(wanted(5, 25, 10), 50, 1) << "more than there are";
  EXPECT_NEAR(wanted(10, 0.5, 20, 1e9), 10, 1);
}

TEST(Pace, BeginsAnewWhereTheTimesJump) {
  Pace pace(1);
  EXPECT_TRUE(pace.wants(1000));
  EXPECT_TRUE(pace.is_early(1000.5));
  EXPECT_FALSE(pace.wants(1000.5));
  EXPECT_TRUE(pace.wants(3)) << "the camera was started again";
  EXPECT_FALSE(pace.wants(3.5));
  EXPECT_TRUE(pace.wants(5e9));
}

TEST(Backlog, IsWhatWaitsForUsAndNotACameraThatIsLate) {
  Backlog backlog;
  SteadyTime now(100h);
  double time = 7;
  // A camera whose frames come later and later, by its clock or its own work.
  for (int i = 0; i < 100; ++i, time += 0.5, now += 1s) ASSERT_FALSE(backlog.is_behind(time, now, true)) << i;
  // Frames that we are too slow for: they are there already.
  int behind = 0;
  for (int i = 0; i < 10; ++i, time += 0.5, now += 1s) behind += backlog.is_behind(time, now, false) ? 1 : 0;
  EXPECT_EQ(behind, 8);
  // All that have waited, read at once; then we wait again.
  for (int i = 0; i < 5; ++i, time += 1) (void)backlog.is_behind(time, now, false);
  EXPECT_FALSE(backlog.is_behind(time, now, false));
  EXPECT_FALSE(backlog.is_behind(0, now, false)) << "the camera was started again";
}

TEST(Stillness, IsWhatShowsOnlyWhatHasBeenSeen) {
  Stillness stillness(10s);
  SteadyTime now(100h);
  stillness.start(now);
  int number = 0;
  for (int i = 0; i < 1000; ++i, now += 1s) ASSERT_TRUE(stillness.is_alive(std::to_string(number++), now));
  // It shows the last second again and again, as an encoder that gets nothing new does.
  int seconds = 0;
  for (; stillness.is_alive(std::to_string(number - 1 - seconds % 5), now); now += 1s) ++seconds;
  EXPECT_NEAR(seconds, 10, 1);
  // And after it was opened again: perhaps it is dark, and nothing hangs.
  for (const int longer : {20, 40, 80}) {
    stillness.start(now);
    for (seconds = 0; stillness.is_alive(std::to_string(number - 1), now); now += 1s) ++seconds;
    EXPECT_NEAR(seconds, longer, 1);
  }
  stillness.start(now);
  EXPECT_TRUE(stillness.is_alive("new", now));
  for (seconds = 0; stillness.is_alive("new", now); now += 1s) ++seconds;
  EXPECT_NEAR(seconds, 10, 1);
}

TEST(Stillness, NeedsSomePictures) {
  Stillness stillness(1s);
  SteadyTime now(100h);
  stillness.start(now);
  for (int i = 0; i < 5; ++i, now += 60s) EXPECT_TRUE(stillness.is_alive("one a minute", now));
  EXPECT_FALSE(stillness.is_alive("one a minute", now));
}

TEST(Stillness, ALoopedRecordingIsAlive) {
  Stillness stillness(10s);
  SteadyTime now(100h);
  stillness.start(now);
  for (int i = 0; i < 1000; ++i, now += 500ms) ASSERT_TRUE(stillness.is_alive(std::to_string(i % 160), now)) << i;
}

}  // namespace
}  // namespace tideline::camera
