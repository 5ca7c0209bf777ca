// Goal: HTTP cameras are read in the forms that real ones send, and one without usable pictures is away with the reason. Method:
// tests/cameras/http_camera.py on loopback, which replays responses byte for byte.
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "runtime/camera/reading_fixture.h"

namespace tideline::camera {
namespace {

using namespace reading;

class HttpCameraReading : public testing::Test {
 protected:
  // The address that gives this response from now on.
  std::string serve(const std::string& name, const std::string& response) const {
    EXPECT_TRUE(write_file_atomic(file(name), response));
    return server_.address + "/raw/" + name;
  }
  static std::string ok(const std::string& type, const std::string& body) {
    return "HTTP/1.0 200 OK\r\nContent-Type: " + type + "\r\n\r\n" + body;
  }
  std::string file(const std::string& name) const { return folder_.path() + "/" + name; }
  std::string converted(const std::string& name) const {
    ffmpeg({"-loop", "1", "-i", photo(), "-s", "320x240", "-frames:v", name.ends_with(".png") ? "1" : "10", file(name)});
    return *read_file(file(name), 1 << 24);
  }

  const TempFolder folder_ = *TempFolder::make("tideline-camera");
  const Server server_{"http_camera.py", {photo(), "--folder", folder_.path()}};
  const std::string jpeg_ = *read_file(photo(), 1 << 24);
};

TEST_F(HttpCameraReading, EveryFormOfSnapshotAndStreamGivesTheCamerasJpeg) {
  const std::string multipart = "multipart/x-mixed-replace; boundary=b";
  const auto twice = [](const std::string& part) { return part + part; };
  const std::vector<std::pair<std::string, std::string>> forms{
      {"no-length", ok("image/jpeg", jpeg_)},
      {"length-too-large", "HTTP/1.1 200 OK\r\nContent-Length: 9999999\r\n\r\n" + jpeg_},
      {"trailer", ok("image/jpeg", jpeg_ + "\xff\x12\x34")},
      {"no-end-marker", ok("image/jpeg", jpeg_.substr(0, jpeg_.size() - 2))},
      {"wrong-type", ok("text/html", "\r\n" + jpeg_)},
      {"boundary-last", ok(multipart, twice("Content-Type: image/jpeg\r\n\r\n" + jpeg_ + "\r\n--b\r\n"))},
      {"bare-line-feeds", ok(multipart, twice("--b\nContent-Type: image/jpg; charset=UTF-8\n\n" + jpeg_ + "\n"))},
      {"no-part-headers", ok(multipart, twice("--b\r\n\r\n" + jpeg_ + "\x81\x82\r\n"))},
      {"no-parts", ok("video/x-motion-jpeg", twice(jpeg_))},
      {"redirect", "HTTP/1.0 302 Found\r\nLocation: /raw/trailer\r\n\r\n"}};
  for (const auto& [name, response] : forms) {
    const auto camera = open({.address = "HTTP" + serve(name, response).substr(4)});
    const auto frame = camera->wait(soon(), {});
    ASSERT_TRUE(frame) << name << ": " << camera->state().trouble;
    EXPECT_TRUE(frame->bytes == jpeg_) << name;
    EXPECT_EQ(camera->state().bad, 0U) << name;
  }
}

TEST_F(HttpCameraReading, PngSnapshotsAndOtherVideoBecomeJpegs) {
  for (const std::string name : {"a.png", "a.ts", "a.flv"})
    EXPECT_EQ(next_size(*open({.address = serve("http-" + name, ok("application/octet-stream", converted(name)))})), "320x240")
        << name;
}

TEST_F(HttpCameraReading, SnapshotsThatBecomeUnusableAreAnOutage) {
  const auto camera = open({.address = serve("now", ok("image/jpeg", jpeg_)), .rate_hz = 10, .timeout = 300ms});
  for (const auto& [response, why] : std::vector<std::pair<std::string, std::string>>{
           {ok("text/html", "<html>log in</html>"), "a web page instead of images"},
           {ok("image/jpeg", ""), "an empty body"},
           {ok("image/jpeg", jpeg_.substr(0, jpeg_.size() / 2)), "frames are unusable: damaged JPEG"}}) {
    (void)camera->take();
    serve("now", ok("image/jpeg", jpeg_));
    ASSERT_EQ(next_size(*camera), "640x427");
    serve("now", response);
    EXPECT_TRUE(reports(*camera, why));
    EXPECT_FALSE(camera->state().is_up);
  }
}

TEST_F(HttpCameraReading, StatusesAndRedirectsAreNamed) {
  for (const auto& [head, why] : std::vector<std::pair<std::string, std::string>>{
           {"429 Too Many Requests\r\nRetry-After: 5", "too many requests (status 429)"},
           {"503 Service Unavailable", "busy or has too many clients (status 503)"},
           {"500 Oops", "status 500"},
           {"401 Unauthorized\r\nWWW-Authenticate: NTLM", "no supported login method"},
           {"302 Found\r\nLocation: /raw/status", "redirects in a loop"},
           {"302 Found\r\nLocation: file://" + photo(), "neither http nor https"}}) {
    const auto camera = open({.address = serve("status", "HTTP/1.0 " + head + "\r\n\r\n")});
    EXPECT_TRUE(reports(*camera, why));
    EXPECT_EQ(camera->state().frames, 0U);
  }
}

TEST_F(HttpCameraReading, AProxyOfTheEnvironmentIsNotUsed) {
  const Server proxy("http_camera.py", {photo(), "--silent"});
  for (const char* name : {"http_proxy", "all_proxy"}) ::setenv(name, proxy.address.c_str(), 1);
  for (const char* name : {"no_proxy", "NO_PROXY"}) ::unsetenv(name);
  EXPECT_EQ(next_size(*open({.address = server_.address + "/snapshot.jpg"})), "640x427");
  for (const char* name : {"http_proxy", "all_proxy"}) ::unsetenv(name);
}

TEST_F(HttpCameraReading, DigestWithMd5OrSha256) {
  for (std::vector<std::string> options : std::vector<std::vector<std::string>>{
           {"--digest", "MD5"}, {"--digest", "SHA-256"}, {"--digest", "MD5", "--digest", "SHA-256"}}) {
    options.insert(options.end(), {photo(), "--user", "me", "--password", "se/cr@t"});
    const Server server("http_camera.py", options);
    for (const std::string path : {"/snapshot.jpg?a=b c", "/mjpeg"})
      EXPECT_EQ(next_size(*open({.address = server.with("me:se/cr@t") + path})), "640x427") << options[1] << path;
    EXPECT_TRUE(reports(*open({.address = server.with("me:wrong") + "/mjpeg"}), "refuses this user and password"));
  }
}

TEST_F(HttpCameraReading, ThePasswordDoesNotFollowARedirectToAnotherServer) {
  const Server other("http_camera.py", {photo(), "--user", "me", "--password", "secret"});
  serve("away", "HTTP/1.0 302 Found\r\nLocation: " + other.address + "/snapshot.jpg\r\n\r\n");
  EXPECT_TRUE(reports(*open({.address = server_.with("me:secret") + "/raw/away"}), "use the address that it redirects to"));
}

TEST_F(HttpCameraReading, SilenceIsAnOutage) {
  EXPECT_TRUE(reports(*open({.address = server_.address + "/silent", .timeout = 200ms}), "has not responded for"));
}

TEST_F(HttpCameraReading, AStillPictureIsAReasonToReconnectButNoOutage) {
  Server server("http_camera.py", {photo(), "--fps", "20", "--log"});
  const auto camera = open({.address = server.address + "/still", .timeout = 1s});
  for (int connection = 0; connection < 2; ++connection) ASSERT_EQ(server.next_line(), "/still");
  EXPECT_THAT(camera->state().trouble, Not(HasSubstr("same picture")));
  EXPECT_FALSE(camera->state().is_refused);
  (void)camera->take();
  EXPECT_EQ(next_size(*camera), "640x427");
}

}  // namespace
}  // namespace tideline::camera
