// Goal: measured cameras reach the tasks that read them, on the machine that decodes them, and noise does not change a plan.
#include "control/tasks/camera_loads.h"

#include <gtest/gtest.h>

#include "core/platform/temp_folder.h"

namespace tideline::fleet {
namespace {

using Decoding = std::vector<std::pair<std::size_t, double>>;

constexpr camera::CameraLoad kVideoLoad{.format = {.width = 1920, .height = 1080, .is_scaled = true}, .cores = 0.25};

// Node 0 is elsewhere, and node 1 has the given host.
Fleet fleet_with_cameras(const std::string& host) {
  Fleet fleet;
  fleet.cluster.nodes.resize(2);
  fleet.cluster.nodes[0].host = "gateway.invalid";
  fleet.cluster.nodes[1].host = host;
  fleet.models.resize(1);
  for (const char* name : {"faces", "cars", "door"}) {
    FleetTask& task = fleet.tasks.emplace_back();
    task.name = name;
    task.sources = {{.node = 0}};
    task.frames.kind = task.name == "door" ? FrameOrigin::Kind::kCamera : FrameOrigin::Kind::kAddress;
    task.frames.text = task.name == "door" ? "door" : "rtsp://camera.invalid/stream";
  }
  return fleet;
}

void apply_to_all(const CameraLoads& loads, Fleet& fleet) {
  loads.apply(fleet, {fleet.tasks.data(), &fleet.tasks[1], &fleet.tasks[2]});
}

TEST(CameraLoads, DecodingCountsWhereItRunsAndOnceForASharedCamera) {
  const TempFolder folder = TempFolder::make("tideline-camera-loads").value();
  Fleet fleet = fleet_with_cameras("127.0.0.1");
  CameraLoads loads;
  for (const FleetTask& task : fleet.tasks) EXPECT_TRUE(loads.observe(fleet, task, kVideoLoad));
  ASSERT_TRUE(loads.write(folder.path(), {}));
  apply_to_all(CameraLoads::read(folder.path(), fleet), fleet);
  EXPECT_EQ(fleet.tasks[0].camera.format, kVideoLoad.format);
  EXPECT_EQ(fleet.tasks[0].camera.decoding, (Decoding{{1, 0.125}}));
  EXPECT_EQ(fleet.tasks[1].camera.decoding, (Decoding{{1, 0.125}}));
  EXPECT_EQ(fleet.tasks[2].camera.decoding, (Decoding{{0, 0.25}}));

  Fleet remote = fleet_with_cameras("server.invalid");
  apply_to_all(loads, remote);
  EXPECT_EQ(remote.tasks[0].camera.decoding, Decoding{});
  EXPECT_EQ(remote.tasks[2].camera.decoding, (Decoding{{0, 0.25}}));
}

TEST(CameraLoads, OnlyAClearDifferenceIsAChange) {
  const Fleet fleet = fleet_with_cameras("127.0.0.1");
  CameraLoads loads;
  const auto changes = [&](std::uint32_t width, Bytes bytes, double cores) {
    return loads.observe(fleet, fleet.tasks[0], {.format = {.width = width, .height = 720, .jpeg_bytes = bytes}, .cores = cores});
  };
  EXPECT_FALSE(changes(0, 0, 0));
  EXPECT_TRUE(changes(1280, 65'000, 0));
  EXPECT_TRUE(changes(1280, 65'000, 0.1));
  EXPECT_FALSE(changes(1280, 72'000, 0.105));
  EXPECT_FALSE(changes(1280, 60'000, 0)) << "a camera that has reconnected keeps its cost";
  EXPECT_TRUE(changes(1280, 130'000, 0.1));
  EXPECT_TRUE(changes(960, 130'000, 0.1));
}

TEST(CameraLoads, VideoIsForwardedIfItsKeyFramesLeaveTheDeadline) {
  Fleet fleet = fleet_with_cameras("127.0.0.1");
  fleet.cluster.nodes[0].tier = Tier::kEdge;
  fleet.cluster.links.push_back({.from = NodeId{0}, .to = NodeId{1}, .bytes_per_s = 1e6, .host = {}});
  fleet.tasks[0].deadline = Millis(1000);
  fleet.tasks[1].deadline = Millis(200);
  camera::CameraLoad load = kVideoLoad;
  load.video = camera::VideoRate{.bytes_per_s = 32'768, .key_frame_bytes = 131'072};
  EXPECT_EQ(parse_camera_load(write_camera_load(load), "camera.json").value(), load);
  CameraLoads loads;
  const auto planned_after = [&](const std::optional<camera::VideoRate>& video) {
    load.video = video;
    for (const FleetTask& task : fleet.tasks) (void)loads.observe(fleet, task, load);
    apply_to_all(loads, fleet);
    return fleet.tasks[0].camera.video_bytes_per_s;
  };
  EXPECT_EQ(planned_after(camera::VideoRate{32'768, 131'072}), 32'768U);
  EXPECT_EQ(fleet.tasks[1].camera.video_bytes_per_s, 0U);
  EXPECT_EQ(planned_after(std::nullopt), 32'768U) << "the camera has reconnected";
  EXPECT_EQ(planned_after(camera::VideoRate{}), 0U);
}

TEST(CameraLoads, AFileBeyondTheLimitsOfImagesIsRefused) {
  camera::CameraLoad load = kVideoLoad;
  EXPECT_EQ(parse_camera_load(write_camera_load(load), "camera.json").value(), load);
  load.format.width = load.format.height = 16'000;
  EXPECT_FALSE(parse_camera_load(write_camera_load(load), "camera.json"));
}

}  // namespace
}  // namespace tideline::fleet
