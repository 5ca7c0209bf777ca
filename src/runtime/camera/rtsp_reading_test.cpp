// Goal: RTSP cameras are read over TCP where they allow it, also when they are slow to start, and a failed login names its cause.
// Method: a real RTSP server behind a relay that changes its habits (tests/cameras/rtsp_relay.py).
#include "runtime/camera/reading_fixture.h"

namespace tideline::camera {
namespace {

using namespace reading;

class RtspCamera : public testing::Test {
 protected:
  Server relay(std::vector<std::string> options) const {
    options.push_back(camera_.port());
    return {"rtsp_relay.py", std::move(options)};
  }

 private:
  const Server camera_{"rtsp_camera.py", {"--codec", "mjpeg"}};
};

TEST_F(RtspCamera, TheFirstSetupAsksForTcp) {
  Server server = relay({});
  EXPECT_EQ(next_size(*open({.address = "RTSP" + server.address.substr(4)})), "320x240");
  EXPECT_EQ(server.next_line(), "TCP");
}

TEST_F(RtspCamera, UdpFollowsAnyRefusalOfTcp) {
  for (const char* status : {"461", "400"}) {
    Server server = relay({"--refuse-tcp", status});
    EXPECT_EQ(next_size(*open({.address = server.address})), "320x240") << status;
    EXPECT_EQ(server.next_line(), "TCP");
    std::string transport = "TCP";
    while (transport == "TCP") transport = server.next_line();
    EXPECT_EQ(transport, "UDP");
  }
}

TEST_F(RtspCamera, ADigestThatIsNotSupportedIsNamed) {
  for (const Server& server : {relay({"--digest", "SHA-256"}), relay({"--digest", "MD5", "--digest", "SHA-256"})})
    EXPECT_TRUE(reports(*open({.address = server.with("me:right")}), "with SHA-256, which is not supported for RTSP"));
  const Server known = relay({"--digest", "SHA-256", "--digest", "MD5"});
  EXPECT_TRUE(reports(*open({.address = known.with("me:wrong")}), "refuses this user and password"));
}

TEST_F(RtspCamera, OneThatStartsSlowlyIsReadByALaterAttempt) {
  const Server server = relay({"--delay", "0.7"});
  EXPECT_EQ(next_size(*open({.address = server.address, .timeout = 500ms})), "320x240");
}

}  // namespace
}  // namespace tideline::camera
