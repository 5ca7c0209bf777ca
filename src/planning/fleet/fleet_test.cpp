// Goal: a fleet file means what its page says, and every wrong one ends with a sentence that names the key and what to write.
// Method: files by hand.
#include "planning/fleet/fleet.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "planning/fleet/test_site.h"

namespace tideline::fleet {
namespace {

using testing::AllOf;
using testing::HasSubstr;
using testing::Not;

TEST(FleetFile, MeansWhatItSays) {
  const auto fleet = fleet_with(
      "  - {name: door, model: net, source: cam1, rate: 5/s, deadline: 200ms, priority: 3, drop: oldest}\n"
      "  - {name: yard, model: net, source: {gw2: 0.4, gw1: 0.6}, rate: 30/min, deadline: 1s, count: 3, keep_on_source: 1}",
      "policy: li2018\nmodel: extended\narrivals: poisson\nprofile_margin: 1");
  ASSERT_TRUE(fleet) << fleet.error().message;
  ASSERT_EQ(fleet->tasks.size(), 4u);
  EXPECT_EQ(fleet->tasks[0].name, "door");
  EXPECT_EQ(fleet->tasks[0].rate_hz, 5);
  EXPECT_EQ(fleet->tasks[0].priority, 3);
  EXPECT_EQ(fleet->tasks[0].drop, "oldest");
  EXPECT_EQ(fleet->tasks[3].name, "yard-3");
  EXPECT_EQ(fleet->tasks[3].rate_hz, 0.5);
  EXPECT_EQ(fleet->tasks[3].sources, (std::vector<FleetSource>{{3, 0.6}, {4, 0.4}}));
  EXPECT_EQ(fleet->model, FleetModelKind::kExtended);
  EXPECT_FALSE(fleet->periodic);
  EXPECT_EQ(fleet->profile_margin, 1);
  EXPECT_EQ(fleet->models[0].profile, "p.json");
}

TEST(FleetFile, TheWayIsTheWidestLinkUpwards) {
  const auto cluster = parse_cluster(kSite, "site.yaml");
  const auto way = site_path_of(*cluster, 0);
  ASSERT_TRUE(way);
  EXPECT_EQ(cluster->nodes[way->gateway].name, "gw1");
  EXPECT_EQ(cluster->nodes[way->cloud].name, "cloud");
  EXPECT_NE(way->access, SitePath::kNoLink);
  EXPECT_EQ(site_path_of(*cluster, 3)->access, SitePath::kNoLink);
}

TEST(FleetFile, EveryWrongTaskNamesKeyAndRemedy) {
  const auto refusal = [](const std::string& task) {
    const auto fleet = fleet_with("  - {" + task + "}");
    return fleet ? std::string("accepted") : fleet.error().message;
  };
  const std::string good = "name: a, model: net, source: cam1, rate: 1/s, deadline: 1s";
  EXPECT_EQ(refusal(good), "accepted");
  EXPECT_THAT(refusal("model: net, source: cam1, rate: 1/s, deadline: 1s"), HasSubstr("tasks[0].name: this key is required"));
  EXPECT_THAT(refusal(good + ", dealine: 1s"), HasSubstr("unknown key 'dealine'; did you mean 'deadline'?"));
  EXPECT_THAT(refusal("name: a, model: nett, source: cam1, rate: 1/s, deadline: 1s"), HasSubstr("did you mean 'net'?"));
  EXPECT_THAT(refusal("name: a, model: net, source: cam9, rate: 1/s, deadline: 1s"),
              HasSubstr("tasks[0].source: no node of the cluster is named 'cam9'; did you mean 'cam1'?"));
  const std::string group = "name: a, model: net, rate: 1/s, deadline: 1s, devices: ";
  EXPECT_THAT(refusal(group + "[cam1], source: cam1"),
              HasSubstr("the source must be the one node of tier edge that queries the devices"));
  EXPECT_THAT(refusal(group + "[cam1], source: gw1"), HasSubstr("write frames: {camera: NAME}"));
  EXPECT_THAT(refusal(group + "[], source: gw1, frames: {camera: door}"), HasSubstr("expected 1 to 64 devices, found 0"));
  EXPECT_THAT(refusal(group + "[cam1], source: gw1, frames: {camera: door}"),
              HasSubstr("no link leads from the source 'gw1' to 'cam1'"));
  EXPECT_THAT(refusal("name: a, model: net, source: cam1, rate: 1/s, deadline: 1s, node: gw2"), HasSubstr("no link leads from"));
  EXPECT_THAT(refusal("name: a, model: net, source: gw1, rate: 1/s, deadline: 1s, node: gw1, tiles: 2x2"), HasSubstr("`node`"));
  EXPECT_THAT(refusal("name: a, model: net, source: {gw1: 0.6, gw2: 0.6}, rate: 1/s, deadline: 1s"),
              HasSubstr("the shares add up to 1.2; write shares that add up to 1"));
  EXPECT_THAT(refusal("name: a, model: net, source: {gw1: 1.6, gw2: -0.6}, rate: 1/s, deadline: 1s"), HasSubstr("above 0"));
  EXPECT_THAT(refusal("name: a, model: net, source: {gw1: 0.5, cam1: 0.5}, rate: 1/s, deadline: 1s"), HasSubstr("same gateway"));
  EXPECT_THAT(refusal("name: a, model: net, source: cam1, rate: 5/week, deadline: 1s"),
              HasSubstr("tasks[0].rate: expected a rate such as 5/s"));
  EXPECT_THAT(refusal("name: a, model: net, source: cam1, rate: 0/s, deadline: 1s"), HasSubstr("a rate must be"));
  EXPECT_THAT(refusal("name: a, model: net, source: cam1, rate: 1/s, deadline: 0"), HasSubstr("deadline: must be above 0"));
  EXPECT_THAT(refusal("name: a, model: net, source: cam1, rate: 1/s, deadline: 200"), HasSubstr("tasks[0].deadline:"));
  EXPECT_THAT(refusal(good + ", count: 0"), HasSubstr("tasks[0].count: expected 1 to"));
  EXPECT_THAT(refusal(good + ", drop: oldst"), HasSubstr("did you mean 'oldest'?"));
  EXPECT_THAT(refusal(good + ", priority: 1e9"), HasSubstr("tasks[0].priority:"));
  EXPECT_EQ(refusal(good + ", codec: raw+zstd"), "accepted");
  EXPECT_EQ(refusal(good + ", codec: int8c+zstd, tolerance: 0.05"), "accepted");
  EXPECT_THAT(refusal(good + ", codec: int9"), HasSubstr("tasks[0].codec:"));
  EXPECT_THAT(refusal(good + ", codec: int8c+zstd"), HasSubstr("tasks[0].codec: codec 'int8c+zstd' is lossy"));
  EXPECT_THAT(refusal(good + ", tolerance: 2"), HasSubstr("tasks[0].tolerance: expected the allowed error"));
  EXPECT_THAT(refusal(good + ", keep_on_source: 1"), HasSubstr("tier device cannot be used with `keep_on_source`"));
  EXPECT_THAT(refusal(good + "}\n  - {" + good), HasSubstr("the task 'a' appears twice"));
}

TEST(FleetFile, FramesComeFromManyPlaces) {
  const auto frames = [](const std::string& value) -> Result<FrameOrigin> {
    const auto fleet =
        fleet_with("  - {name: a, model: net, source: cam1, rate: 1/s, deadline: 1s, count: 2, frames: " + value + "}");
    if (!fleet) return fleet.error();
    EXPECT_EQ(fleet->tasks[0].frames, fleet->tasks[1].frames);
    return fleet->tasks[1].frames;
  };
  using Kind = FrameOrigin::Kind;
  for (const char* address : {"rtsp://viewer:${DOOR}@192.0.2.30/stream1", "https://cam/video.mjpg?a=1", "/dev/video0", "${DOOR}",
                              "clip.mp4", "../clips/1"}) {
    const auto origin = frames(fmt::format("\"{}\"", address));
    ASSERT_TRUE(origin) << origin.error().message;
    EXPECT_EQ(*origin, (FrameOrigin{Kind::kAddress, address}));
  }
  EXPECT_EQ(*frames("{camera: door}"), (FrameOrigin{Kind::kCamera, "door"}));
  EXPECT_EQ(*frames("{command: \"./grab | cat\"}"), (FrameOrigin{Kind::kCommand, "./grab | cat"}));
  EXPECT_EQ(*frames("{address: clip.mp4, timeout: 1min}"),
            (FrameOrigin{.kind = Kind::kAddress, .text = "clip.mp4", .timeout = std::chrono::seconds(60)}));
  EXPECT_EQ(*frames("{listen: \"127.0.0.1:5000\"}"), (FrameOrigin{Kind::kListen, "127.0.0.1:5000"}));
  const auto refusal = [&](const std::string& value) {
    const auto origin = frames(value);
    return origin ? std::string("accepted") : origin.error().message;
  };
  EXPECT_THAT(refusal("door"), HasSubstr("tasks[0].frames: expected rtsp://.."));
  EXPECT_THAT(refusal("door"), HasSubstr("is written {camera: door}"));
  EXPECT_THAT(refusal("\"ftp://a:secret@host/x\""),
              AllOf(HasSubstr("unsupported camera scheme 'ftp'"), Not(HasSubstr("secret"))));
  EXPECT_THAT(refusal("stdin"), HasSubstr("write `frames: stdin` in `models`"));
  EXPECT_THAT(refusal("\"\""), HasSubstr("expected rtsp://.."));
  EXPECT_THAT(refusal("{camera: a, timeout: 30s}"), HasSubstr("the node's cameras file"));
  EXPECT_THAT(refusal("{command: a, timeout: 0s}"), HasSubstr("expected a timeout from"));
  EXPECT_THAT(refusal("{}"), HasSubstr("found 0 of the keys"));
  EXPECT_THAT(refusal("{camera: a, listen: \":1\"}"), HasSubstr("found 2 of the keys"));
  EXPECT_THAT(refusal("{camra: a}"), HasSubstr("did you mean 'camera'?"));
  EXPECT_THAT(refusal("{camera: a/b}"), HasSubstr("a node's camera name must be"));
  EXPECT_THAT(refusal("{command: \"\"}"), HasSubstr("that writes images to its standard output"));
  EXPECT_THAT(refusal("{listen: here}"), HasSubstr("tasks[0].frames.listen:"));
}

// Whoever may submit a task must not make the coordinator open what its file does not name.
TEST(FleetFile, ASubmittedTaskOpensNothingNew) {
  const auto fleet =
      fleet_with("  - {name: a, model: net, source: cam1, rate: 1/s, deadline: 1s, frames: \"rtsp://a:secret@cam/1\"}");
  ASSERT_TRUE(fleet);
  const auto submit = [&](const std::string& frames) {
    const auto tasks =
        parse_tasks("{name: b, model: net, source: cam1, rate: 1/s, deadline: 1s, frames: " + frames + "}", "the task", *fleet);
    return tasks ? std::string("accepted") : tasks.error().message;
  };
  EXPECT_EQ(submit("{camera: door}"), "accepted");
  EXPECT_EQ(submit("\"rtsp://cam/1\""), "accepted");
  EXPECT_THAT(submit("\"rtsp://a:secret@cam/1\""), HasSubstr("written without user and password")) << "it would be stored";
  EXPECT_THAT(submit("\"rtsp://cam/${PATH}\""), HasSubstr("can use only a camera of its node"));
  EXPECT_EQ(submit("\"${PATH}\""), submit("\"${TIDELINE_TEST_UNSET}\"")) << "it would learn which variables are set";
  EXPECT_THAT(submit("/dev/video1"), HasSubstr("can use only a camera of its node"));
  EXPECT_THAT(submit("{command: ls}"), HasSubstr("can use only a camera of its node"));
}

TEST(FleetFile, EveryWrongTopLevelKeyIsNamed) {
  const std::string task = "  - {name: a, model: net, source: cam1, rate: 1/s, deadline: 1s}";
  EXPECT_THAT(fleet_with(task, "model: queueng").error().message,
              HasSubstr("model: unknown 'queueng'; did you mean 'queueing'?"));
  EXPECT_THAT(fleet_with(task, "policy: pricee").error().message,
              HasSubstr("policy: unknown policy 'pricee'; did you mean 'price'?"));
  EXPECT_THAT(fleet_with(task, "policy: cheapest").error().message, HasSubstr("there are all-edge, all-cloud, li2018, fixed,"));
  for (const char* policy : {"fixed:2", "all-edge", "lbf:until", "price-recut"})
    EXPECT_TRUE(fleet_with(task, fmt::format("policy: {}", policy))) << policy;
  EXPECT_THAT(fleet_with(task, "polcy: price").error().message, HasSubstr("did you mean 'policy'?"));
  EXPECT_THAT(fleet_with(task, "arrivals: sometimes").error().message, HasSubstr("arrivals: expected periodic or poisson"));
  const auto no_cluster = [](const std::string&) { return parse_cluster("nodes: []", "site.yaml"); };
  EXPECT_THAT(parse_fleet("version: 1\ncluster: site.yaml\nmodels: []\ntasks: []", "f.yaml", no_cluster).error().message,
              HasSubstr("cluster: site.yaml"));
  EXPECT_THAT(parse_fleet("version: 2\ncluster: s\nmodels: []\ntasks: []", "f.yaml", no_cluster).error().message,
              HasSubstr("this build reads version 1"));
  EXPECT_FALSE(parse_fleet("", "f.yaml", no_cluster));
}

TEST(FleetProfiles, WhatIsMissingIsAskedForByName) {
  const auto fleet = fleet_with("  - {name: door, model: net, source: cam1, rate: 1/s, deadline: 1s}");
  FleetProfiles profiles = everywhere(*fleet, made_up_profile());
  EXPECT_TRUE(check_profiles(*fleet, profiles));
  profiles.of[0][2] = nullptr;  // nobody's
  EXPECT_TRUE(check_profiles(*fleet, profiles));
  profiles.of[0][3] = nullptr;
  const Status missing = check_profiles(*fleet, profiles);
  ASSERT_FALSE(missing);
  EXPECT_THAT(missing.error().message, HasSubstr("no profile of model 'net' for node 'gw1', which task 'door' needs"));
  const auto coded = fleet_with("  - {name: door, model: net, source: cam1, rate: 1/s, deadline: 1s, codec: raw+zstd}");
  EXPECT_THAT(check_profiles(*coded, everywhere(*coded, made_up_profile())).error().message,
              HasSubstr("for node 'gw1' has no data for codec 'raw+zstd', which task 'door' uses"));
  Profile other = made_up_profile();
  other.model_sha256 = sha256("other");
  profiles.owned.push_back(std::make_unique<Profile>(other));
  profiles.of[0][3] = profiles.owned.back().get();
  EXPECT_THAT(check_profiles(*fleet, profiles).error().message, HasSubstr("different models"));
}

}  // namespace
}  // namespace tideline::fleet
