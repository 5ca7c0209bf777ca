// Goal: a file that any release has written is read by today's program, with all that it says. Method: files that the programs of
// their time wrote (README.md beside this one), held against the documents themselves as a plain JSON or SQL reader sees them,
// and against what was asked for when they were made.
#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <limits>
#include <map>
#include <tuple>

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "control/api/lossy_store.h"
#include "control/coordinator/store.h"
#include "core/base/limits.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/engine/engine.h"
#include "models/model/hub_origin.h"
#include "models/model/model_config.h"
#include "models/model/segment.h"
#include "node/daemon/segment_store.h"
#include "node/streams/cameras_file.h"
#include "node/streams/stream_store.h"
#include "planning/choose/exit_curve.h"
#include "planning/cluster/cluster.h"
#include "planning/fleet/fleet.h"
#include "planning/plan/plan.h"
#include "planning/planner/table.h"
#include "planning/profile/calibration.h"
#include "planning/profile/profile.h"
#include "planning/schedule/certify.h"
#include "planning/schedule/extended/extended.h"
#include "planning/schedule/online/run.h"
#include "planning/schedule/result_file.h"
#include "research/schedule/queueing/queueing.h"
#include "train/job/job.h"
#include "train/run/checkpoint.h"

namespace tideline {
namespace {

using testing::ElementsAre;
using Json = nlohmann::json;

std::string stored(const std::string& name) {
  const char* source = std::getenv("TIDELINE_SOURCE_DIR");
  EXPECT_NE(source, nullptr) << "run by ctest";
  return std::string(source == nullptr ? "." : source) + "/tests/stored/" + name;
}
std::string text_of(const std::string& name) {
  auto text = read_file(stored(name), 1 << 20);
  EXPECT_TRUE(text) << text.error().message;
  return text ? std::move(*text) : "";
}
// The value, or a failed test that says why not.
template <typename T>
T good(Result<T> result) {
  EXPECT_TRUE(result) << (result ? "" : result.error().message);
  return result ? std::move(*result) : T();
}

TEST(StoredLossyOptions, Version1) {
  const LossyOptions lossy = read_lossy_options(stored("max-loss-1"));
  const Json json = Json::parse(text_of("max-loss-1/options.json"));
  ASSERT_EQ(lossy.options.size(), json["options"].size());
  EXPECT_EQ(lossy.fitted_ms, json["fitted_ms"]);
  EXPECT_EQ(lossy.options[0].bytes, json["options"][0]["bytes"]);
  std::vector<std::string> within;
  for (const LossyOption& option : lossy.options)
    if (option.is_within_budget) within.push_back(option_name(option));
  EXPECT_THAT(within, testing::IsSupersetOf({"jpeg:30", "h264:35", "int8"}));
}

TEST(StoredLossyOptions, WithFollowingAndStrictAgreement) {
  const LossyOptions lossy = read_lossy_options(stored("node-budget-1/max-loss"));
  EXPECT_TRUE(lossy.is_complete);
  ASSERT_EQ(lossy.following.size(), 10U);
  EXPECT_EQ(lossy.following[1],
            (FollowingOption{.option = "h264:qp33", .frames = 4, .run_share = 0.31, .strict = 0.8339483394833949}));
  EXPECT_EQ(lossy.options.at(0).strict, 0.8384879725085911);
}

TEST(StoredLossyOptions, WithAFirstStage) {
  EXPECT_EQ(read_lossy_options(stored("first-stage-1")).first_stage,
            (FirstStageOption{.variant = "int8",
                              .sha256 = "6f546bc112e626f1db688c77318a6045a4726086276e0efd1aa2a10284349a8a",
                              .time = 0.3,
                              .agreement = 0.99,
                              .noise = 0.00550434602721162,
                              .threshold = 0.0007967352867126466,
                              .passed = 0.01}));
}

TEST(StoredCluster, Version1) {
  const Cluster cluster = good(load_cluster(stored("cluster-1.yaml")));
  const Cluster expected{
      .nodes = {{.name = "camera",
                 .tier = Tier::kDevice,
                 .host = "127.0.0.1",
                 .port = 7411,
                 .memory_bytes = 512'000'000,
                 .slowdown = 8},
                {.name = "gateway", .tier = Tier::kEdge, .host = "127.0.0.1", .port = 7412, .slowdown = 2},
                {.name = "server", .tier = Tier::kCloud, .host = "127.0.0.1", .port = 7413}},
      .links = {{.from = NodeId{0}, .to = NodeId{1}, .bytes_per_s = 2.5e6, .back_bytes_per_s = 2.5e6, .rtt = Millis{4}},
                {.from = NodeId{1}, .to = NodeId{2}, .bytes_per_s = 12.5e6, .back_bytes_per_s = 12.5e6, .rtt = Millis{20}}}};
  EXPECT_EQ(cluster, expected);
}

TEST(StoredCluster, Version1WithAllThatItTook) {
  const Cluster cluster = good(load_cluster(stored("cluster-1-odd.yaml")));
  ASSERT_EQ(cluster.nodes.size(), 3U);
  EXPECT_EQ(cluster.nodes[0].name, "_camera");
  EXPECT_EQ(cluster.nodes[0].host, "127.0.0.1");
  EXPECT_EQ(cluster.nodes[0].memory_bytes, 512U);
  EXPECT_EQ(cluster.nodes[1].name, ".gateway");
  EXPECT_EQ(cluster.nodes[2].name, std::string(64, 's'));
}

TEST(StoredCluster, Version2) {
  const Cluster cluster = good(load_cluster(stored("cluster-2.yaml")));
  ASSERT_EQ(cluster.nodes.size(), 3U);
  EXPECT_EQ(cluster.nodes[0].power, (Power{3, 0.9, 0, 0}));
  EXPECT_EQ(cluster.nodes[1].host, "::1");
  EXPECT_EQ(cluster.nodes[1].threads, 2);
  ASSERT_EQ(cluster.links.size(), 3U);
  EXPECT_EQ(cluster.links[1], (Link{.from = NodeId{0},
                                    .to = NodeId{2},
                                    .bytes_per_s = 625'000,
                                    .back_bytes_per_s = 625'000,
                                    .rtt = Millis{40},
                                    .host = "10.0.1.2",
                                    .port = 7413}));
  EXPECT_FALSE(cluster.links[2].metered);
  EXPECT_EQ(cluster.source, NodeId{0});
  EXPECT_EQ(cluster.result_to, "gateway");
}

TEST(StoredModel, Version1) {
  const ModelConfig config = good(parse_model_config(text_of("model-1.yaml"), "model-1.yaml"));
  ASSERT_TRUE(config.input);
  InputSection expected{.width = 32, .height = 32, .channels = ChannelOrder::kGrey};
  expected.mean.fill(0.5F);
  expected.std.fill(0.5F);
  EXPECT_EQ(write_input_section(*config.input), write_input_section(expected));
  EXPECT_FALSE(config.output);
  EXPECT_TRUE(config.shapes.empty());
}

void expect_profile(const std::string& name) {
  SCOPED_TRACE(name);
  const Json file = Json::parse(text_of(name));
  const Profile profile = good(parse_profile(text_of(name), name));
  EXPECT_EQ(profile.model_name, file["model_name"].get<std::string>());
  EXPECT_EQ(profile.model_sha256.hex(), file["model_sha256"].get<std::string>());
  EXPECT_EQ(profile.chain_sha256.hex(), file["chain_sha256"].get<std::string>());
  EXPECT_EQ(profile.threads, file["threads"]);
  EXPECT_EQ(profile.date, file["date"].get<std::string>());
  EXPECT_EQ(profile.whole.count(), file["whole_ms"]);
  if (const Json speeds = file.value("speeds", Json()); !speeds.is_null()) {
    EXPECT_EQ(profile.speeds, (CoreSpeeds{speeds["cores"], speeds["lone"], speeds["busy"], speeds["provisional"]}));
  }
  EXPECT_EQ(profile.segment_overhead.count(), file["segment_overhead_ms"]);
  ASSERT_EQ(profile.blocks.size(), file["blocks"].size());
  ASSERT_EQ(profile.cuts.size(), profile.blocks.size() + 1);
  for (std::size_t k = 0; k < profile.blocks.size(); ++k) {
    EXPECT_EQ(profile.blocks[k].name, file["blocks"][k]["name"].get<std::string>());
    EXPECT_EQ(profile.blocks[k].time.count(), file["blocks"][k]["time_ms"]);
    EXPECT_EQ(profile.blocks[k].parameter_bytes, file["blocks"][k]["parameter_bytes"]);
    Json reach = Json::array();
    for (const BlockReach& side : profile.blocks[k].reach)
      reach.push_back({side.extent, side.stride, side.padding, side.read, side.made, side.wider});
    const Json& block = file["blocks"][k];
    EXPECT_EQ(reach, block.contains("reach_rows") ? Json::array({block["reach_rows"], block["reach_columns"]}) : Json::array());
  }
  for (std::size_t k = 0; k < profile.cuts.size(); ++k) EXPECT_EQ(profile.cuts[k].bytes, file["cuts"][k]["bytes"]);
  ASSERT_EQ(profile.codecs.size(), file.contains("codecs") ? file["codecs"].size() : 0);
  for (std::size_t c = 0; c < profile.codecs.size(); ++c) {
    EXPECT_EQ(profile.codecs[c].name, file["codecs"][c]["name"].get<std::string>());
    std::vector<double> errors;
    for (const Json& error : file["codecs"][c]["max_rel_error"])
      errors.push_back(error.is_null() ? std::numeric_limits<double>::infinity() : error.get<double>());
    EXPECT_EQ(profile.codecs[c].max_rel_error, errors);
  }
}

TEST(StoredProfile, Version1) {
  expect_profile("profile-1.json");
  expect_profile("profile-1-codecs.json");
  expect_profile("profile-1-sizes.json");
  expect_profile("profile-1-speeds.json");
}

TEST(StoredProfile, ThoseThatNodesMeasuredWithTheirReach) {
  const std::string folder = "site-9ef209c/site.yaml.profiles/";
  std::size_t with_reach = 0;
  for (const std::string& name : good(list_files(stored(folder)))) {
    if (!name.ends_with(".profile.json")) continue;
    expect_profile(folder + name);
    with_reach += text_of(folder + name).find("reach_rows") != std::string::npos ? 1 : 0;
  }
  EXPECT_EQ(with_reach, 6U);
}

// The files have no version, which means 1.
TEST(StoredModel, EveryKeyOfRowsAndDetections) {
  const auto steps = [](const std::string& name) {
    const ModelConfig config = good(parse_model_config(text_of(name), name));
    return config.output ? Json::parse(write_output_steps(config.output->steps)) : Json();
  };
  EXPECT_EQ(steps("model-1-rows.yaml"), Json::parse(R"([{"boxes": {"format": "rows", "score": 0.25,
      "every_class": false, "objectness": false, "corners": true, "relative": true, "size": [640, 480], "scores": "softmax",
      "background": "last", "classes": 80}}])"));
  EXPECT_EQ(steps("model-1-detections.yaml"), Json::parse(R"([{"boxes": {"format": "detections", "score": 0.5,
      "columns": ["y1", "x1", "y2", "x2", "score", "class"], "background": "first", "relative": true, "size": [512, 256]}}])"));
}

TEST(StoredModel, Gates) {
  const ModelConfig config = good(parse_model_config(text_of("exits-9ef209c/gated.yaml"), "gated.yaml"));
  EXPECT_EQ(config.exit_curve, "exits.json");
  ASSERT_EQ(config.gates.size(), 4U);
  EXPECT_EQ(std::get<MotionGate>(config.gates[0]).least, 0.001);
  const auto& of_frames = std::get<CacheGate>(config.gates[1]);
  EXPECT_EQ(std::tuple(of_frames.at, of_frames.distance, of_frames.size, of_frames.check), std::tuple("", 4U, 100U, 0.02));
  const auto& of_features = std::get<CacheGate>(config.gates[2]);
  EXPECT_EQ(std::tuple(of_features.at, of_features.distance, of_features.eviction), std::tuple("hidden", 8U, Eviction::kLfu));
  const auto& early = std::get<ExitGate>(config.gates[3]);
  EXPECT_EQ(early.output, "exit1");
  EXPECT_EQ(early.rule.threshold, 1);
  EXPECT_EQ(early.share, 0.5);
}

TEST(StoredExitCurve, EveryPoint) {
  const Json file = Json::parse(text_of("exits-9ef209c/exits.json"));
  const ExitCurve curve = good(parse_exit_curve(text_of("exits-9ef209c/exits.json"), "exits.json"));
  EXPECT_EQ(curve.measure, ExitMeasure::kEntropy);
  ASSERT_EQ(curve.points.size(), file["thresholds"].size());
  for (std::size_t i = 0; i < curve.points.size(); ++i) {
    const Json& point = file["thresholds"][i];
    EXPECT_EQ(curve.points[i].threshold, point["threshold"]);
    EXPECT_EQ(curve.points[i].accuracy, point["accuracy"]["value"]);
    EXPECT_EQ(curve.points[i].share.at("exit1"), point["exits"][0]["left"]["value"]);
  }
}

TEST(StoredPlan, Version1) {
  const Plan plan = good(parse_plan(text_of("plan-1.json"), "plan-1.json"));
  const Profile profile = good(parse_profile(text_of("profile-1.json"), "profile-1.json"));
  EXPECT_EQ(plan.model_sha256, profile.model_sha256);
  EXPECT_EQ(plan.chain_sha256, profile.chain_sha256);
  EXPECT_TRUE(plan.route.empty());
  EXPECT_EQ(plan.planner, "aaiot");
  EXPECT_THAT(plan.segments, ElementsAre(PlanSegment{.node = "camera", .first_block = 0, .last_block = 12}));
}

TEST(StoredPlan, Version2) {
  const Plan plan = good(parse_plan(text_of("plan-2.json"), "plan-2.json"));
  EXPECT_THAT(plan.route, ElementsAre("camera", "gateway", "camera"));
  EXPECT_THAT(plan.segments, ElementsAre(PlanSegment{.at = 0, .node = "camera", .first_block = 0, .last_block = 1},
                                         PlanSegment{.at = 1, .node = "gateway", .first_block = 2, .last_block = 2}));
  EXPECT_EQ(plan.result_to.place, "gateway");
}

TEST(StoredTable, EveryVersion) {
  for (const int version : {1, 2}) {
    const std::string name = "table-" + std::to_string(version) + ".json";
    SCOPED_TRACE(name);
    const Json file = Json::parse(text_of(name));
    const Table table = good(load_table(stored(name)));
    EXPECT_EQ(table.version, version);
    ASSERT_EQ(table.op_names.size(), file["ops"].size());
    for (std::uint32_t op = 0; op < table.op_count(); ++op) {
      EXPECT_EQ(table.op_names[op], file["ops"][op]["name"].get<std::string>());
      EXPECT_EQ(table.output_bytes[op], file["ops"][op]["output_bytes"]);
      for (std::uint32_t device = 0; device < table.device_count(); ++device)
        EXPECT_EQ(table.runtime(op, device), file["ops"][op]["runtime_ms"][device]);
    }
  }
}

// A node's store: a package, and of an upload that was under way so many bytes.
void expect_store(const std::string& name, std::uint64_t uploaded) {
  SCOPED_TRACE(name);
  const auto folder = TempFolder::make("stored-test");
  ASSERT_TRUE(folder);
  const std::string store_folder = folder->path() + "/store";
  std::filesystem::copy(stored(name), store_folder);
  const Sha256 hash = good(parse_sha256("ea6dc054f7ac94263e0c4a0adfc98f4b5958ee130d6f21c3e048827277994df9"));
  const Sha256 other = sha256("an upload");
  const auto store = SegmentStore::open(store_folder, 1'000'000);
  ASSERT_TRUE(store) << store.error().message;
  EXPECT_EQ((*store)->count(), 1U);
  EXPECT_TRUE((*store)->has(hash));
  const std::string package = good((*store)->read(hash));
  const auto parts = parse_segment(package);
  ASSERT_TRUE(parts) << parts.error().message;
  EXPECT_EQ(parts->first_block, 1U);
  EXPECT_EQ(parts->last_block, 2U);
  EXPECT_FALSE(parts->input);
  EXPECT_THAT(parts->inputs, ElementsAre(TensorSpec{"f6.tanh", DType::kFloat32, {1, 84}}));
  EXPECT_THAT(parts->outputs, ElementsAre(TensorSpec{"prob", DType::kFloat32, {1, 10}}));
  EXPECT_GT(parts->onnx.size(), 3400U);  // 850 weights
  EXPECT_EQ((*store)->resume_at(wire::SessionId{1}, other), uploaded);
}

TEST(StoredSegment, IsInItsStore) {
  expect_store("store-1", 0);
  expect_store("store-1-a3fde85", 5);
}

TEST(StoredSegment, ListsItsPieces) {
  const auto folder = TempFolder::make("stored-test");
  ASSERT_TRUE(folder);
  const std::string store_folder = folder->path() + "/store";
  std::filesystem::copy(stored("piece-list-1"), store_folder, std::filesystem::copy_options::recursive);
  const auto store = SegmentStore::open(store_folder, 1'000'000);
  ASSERT_TRUE(store) << store.error().message;
  const wire::OfferPieces offer{sha256("weightshead"), 11, 0, {{7, sha256("weights")}, {4, sha256("head")}}};
  EXPECT_EQ(good((*store)->offer(wire::SessionId{1}, offer, "bob")).have_bytes, 0U);
  EXPECT_TRUE(good((*store)->offer(wire::SessionId{2}, offer, "alice")).complete);
}

TEST(StoredHubOrigin, Version1) {
  EXPECT_EQ(read_hub_origin(stored("hub-origin-1/model.onnx")),
            (HubOrigin{"acme/net", std::string(40, 'a'), sha256("headweights"), 11}));
}

// Three tables of 720 MB end with 1, 10 and 100, the last beyond 2 GiB. Their zeros become holes in the file.
TEST(StoredSegment, Version2) {
  const auto folder = TempFolder::make("stored-test");
  ASSERT_TRUE(folder);
  const std::string path = folder->path() + "/segment";
  std::ofstream file(path, std::ios::binary);
  for (const auto& part : std::filesystem::directory_iterator(stored("segment-2")))
    file.seekp(std::stoll(part.path().stem().string())) << text_of("segment-2/" + part.path().filename().string());
  file.close();
  EXPECT_EQ(text_of("segment-2/0.bin").substr(0, 5), "TLSG\2");
  const auto engine = good(make_engine({}));
  const auto session = good(engine->load_file(path, {}));
  ASSERT_TRUE(session);
  ASSERT_THAT(session->inputs(), ElementsAre(TensorSpec{"x", DType::kInt64, {1}}));
  const std::array<std::int64_t, 1> last{-1};
  const std::array inputs{TensorView{session->inputs().data(), std::as_bytes(std::span(last))}};
  std::vector<RunOutput> outputs(1);
  ASSERT_TRUE(session->run(inputs, outputs, {}));
  const std::array sum{111.0F};
  EXPECT_TRUE(std::ranges::equal(outputs[0].bytes, std::as_bytes(std::span(sum))));
}

TEST(StoredSegment, WithDetections) {
  const std::string package =
      text_of("site-9ef209c/server/a56e31e98e5e5ee89c28ccfbd76591c955e8bac2f891a78fe45a2089471a72f8.segment");
  const SegmentParts parts = good(parse_segment(package));
  EXPECT_EQ(parts.last_block, 8U);
  EXPECT_EQ(parts.steps.size(), 3U);
  EXPECT_EQ(Json::parse(write_output_steps(parts.output_steps)),
            Json::parse(R"([{"boxes": {"format": "detections", "score": 0.5, "candidates": 1000}}])"));
  EXPECT_THAT(parts.outputs, ElementsAre(TensorSpec{"candidates", DType::kFloat32, {kUnknownDim, 6}}));
}

class StoredSchedule : public testing::Test {
 protected:
  static schedule::Instance instance(const std::string& name = "instance-1.json") {
    return good(schedule::parse_instance(text_of(name), name));
  }
  static void expect_instance(const std::string& name, std::size_t servers, std::size_t tasks);
};

void StoredSchedule::expect_instance(const std::string& name, std::size_t servers, std::size_t tasks) {
  SCOPED_TRACE(name);
  const Json file = Json::parse(text_of(name));
  const schedule::Instance read = instance(name);
  EXPECT_EQ(read.bandwidth_share, file["bandwidth_share"]);
  ASSERT_EQ(read.servers.size(), servers);
  ASSERT_EQ(read.models.size(), file["models"].size());
  ASSERT_EQ(read.tasks.size(), tasks);
  for (std::size_t i = 0; i < servers; ++i) EXPECT_EQ(read.servers[i].bandwidth_mbit_s, file["servers"][i]["bandwidth_mbit_s"]);
  for (std::size_t m = 0; m < read.models.size(); ++m)
    for (std::size_t k = 0; k < read.models[m].layers.size(); ++k)
      EXPECT_EQ(read.models[m].layers[k].gflop_per_mb, file["models"][m]["layers"][k]["gflop_per_mb"]);
  for (std::size_t j = 0; j < tasks; ++j) {
    EXPECT_EQ(read.tasks[j].latency_s, file["tasks"][j]["latency_s"]);
    for (const schedule::Touch& touch : read.touches_of(read.tasks[j]))
      EXPECT_EQ(touch.data_mb_s, file["tasks"][j]["data_mb_s"][std::to_string(touch.server)]);
  }
}

TEST_F(StoredSchedule, Instance) {
  expect_instance("instance-1.json", 4, 6);
  expect_instance("instance-1-57bda19.json", 3, 4);
}

// What was proven of a result is proven still.
TEST_F(StoredSchedule, ResultsOfEveryModel) {
  const auto paper = good(schedule::parse_result(text_of("result-1.json"), "result-1.json"));
  const auto proof = schedule::certify(instance(), paper);
  ASSERT_TRUE(proof) << proof.error().message;
  EXPECT_EQ(paper.deployed(), Json::parse(text_of("result-1.json"))["deployed"]);
  const auto extended = good(schedule::parse_extended(text_of("result-extended-1.json"), "result-extended-1.json"));
  const auto extended_proof = schedule::certify_extended(instance(), extended);
  EXPECT_TRUE(extended_proof) << extended_proof.error().message;
  for (const char* name : {"result-queueing-1.json", "result-queueing-1-ca46835.json"}) {
    const auto queueing = good(schedule::parse_queueing(text_of(name), name));
    const auto queueing_proof = schedule::certify_queueing(instance(), queueing);
    EXPECT_TRUE(queueing_proof) << name << ": " << queueing_proof.error().message;
  }
}

TEST_F(StoredSchedule, Events) {
  using schedule::Event;
  const auto events = good(schedule::parse_events(text_of("events-1.json"), "events-1.json", instance()));
  EXPECT_THAT(events,
              ElementsAre(Event{Event::Kind::kArrive, 0}, Event{Event::Kind::kArrive, 1}, Event{Event::Kind::kDepart, 0}));
}

TEST(StoredFleet, Version1) {
  const fleet::Fleet fleet = good(fleet::load_fleet(stored("fleet-1.yaml")));
  EXPECT_EQ(fleet.cluster.nodes.size(), 3U);
  ASSERT_EQ(fleet.models.size(), 1U);
  EXPECT_EQ(fleet.models[0].name, "digits");
  ASSERT_EQ(fleet.tasks.size(), 4U);
  EXPECT_EQ(fleet.tasks[0].name, "door");
  EXPECT_EQ(fleet.tasks[0].rate_hz, 5);
  EXPECT_EQ(fleet.tasks[0].deadline, Millis(2000));
  EXPECT_EQ(fleet.tasks[3].name, "yard-3");
  EXPECT_EQ(fleet.tasks[3].priority, 2);
  EXPECT_EQ(fleet.policy, "price");
}

TEST(StoredFleet, State) {
  const auto folder = TempFolder::make("stored-test");
  ASSERT_TRUE(folder);
  std::filesystem::copy(stored("fleet-state-1.state"), folder->path() + "/fleet.state");
  const auto store = fleet::FleetStore::open(folder->path() + "/fleet.state");
  ASSERT_TRUE(store) << store.error().message;
  const fleet::StoredFleet state = good((*store)->load());
  EXPECT_EQ(state.file_sha256, "373bc1ed169e9e9098b7eed57d4d5ec43dd6b916ef27044a6e5a6ef25c170f08");
  EXPECT_DOUBLE_EQ(state.used.at("cam -> gw"), 266240);
  ASSERT_EQ(state.tasks.size(), 3U);
  EXPECT_EQ(state.tasks[0].name, "door");
  EXPECT_EQ(state.tasks[0].blocks, 13U);
  EXPECT_EQ(state.tasks[0].counters.requests, 46U);
  EXPECT_EQ(state.tasks[0].counters.latencies.count(), 46U);
  EXPECT_TRUE(state.tasks[1].removed);
  EXPECT_EQ(state.tasks[2].spec, R"({"deadline":"1500ms","model":"digits","name":"gate","rate":"3/s","source":"cam"})");
}

TEST(StoredFleet, VerdictsAndArrivalsOfAnOnlinePolicy) {
  const auto folder = TempFolder::make("stored-test");
  ASSERT_TRUE(folder);
  std::filesystem::copy(stored("fleet-state-1-online.state"), folder->path() + "/fleet.state");
  const auto store = fleet::FleetStore::open(folder->path() + "/fleet.state");
  ASSERT_TRUE(store) << store.error().message;
  const fleet::StoredFleet state = good((*store)->load());
  ASSERT_EQ(state.tasks.size(), 3U);
  EXPECT_EQ(state.tasks[0].verdict, (fleet::PolicyVerdict{.arrival = 1}));
  EXPECT_EQ(state.tasks[1].verdict.refusal, "policy 'li2018-theta' refuses it, although it fits");
  EXPECT_EQ(state.tasks[2].verdict, (fleet::PolicyVerdict{.arrival = 3}));
  EXPECT_EQ(good(schedule::parse_instance(state.arrivals, "arrivals")).task_names,
            (std::vector<std::string>{"door", "yard", "gate", "road"}));
}

TEST(StoredFleet, SinksCamerasAndDevices) {
  using Sink = answers::AnswerSink::Kind;
  const fleet::Fleet fleet = good(fleet::load_fleet(stored("site-9ef209c/fleet.yaml")));
  ASSERT_EQ(fleet.answers.size(), 3U);
  EXPECT_EQ(fleet.answers[0].target, stored("site-9ef209c/coordinator/events.jsonl"));
  EXPECT_EQ(fleet.answers[1].topic, "mqtt-a/{task}");
  EXPECT_TRUE(fleet.answers[1].home_assistant && fleet.answers[1].picture);
  EXPECT_EQ(std::tuple(fleet.answers[2].kind, fleet.answers[2].bytes_max), std::tuple(Sink::kPictures, 1'000'000U));
  ASSERT_EQ(fleet.tasks.size(), 5U);
  EXPECT_EQ(fleet.tasks[0].answers, fleet.answers);
  EXPECT_EQ(fleet.tasks[1].frames.kind, fleet::FrameOrigin::Kind::kCamera);
  EXPECT_EQ(fleet.tasks[1].frames.text, "camera-1");
  EXPECT_EQ(fleet.tasks[1].frames.video_bytes_per_s, 125);
  EXPECT_EQ(fleet.tasks[1].answers.items().at(0).target, "http://127.77.0.1:27415/http-a/{task}");
  EXPECT_EQ(fleet.tasks[2].frames.text, "http://127.77.0.1:27413/2");
  EXPECT_THAT(fleet.tasks[4].devices, ElementsAre(2, 3, 4, 5, 6, 7));
}

TEST(StoredFleet, StateWithOwnerAndStreams) {
  const auto folder = TempFolder::make("stored-test");
  ASSERT_TRUE(folder);
  std::filesystem::copy(stored("site-9ef209c/coordinator/fleet.state"), folder->path() + "/fleet.state");
  const auto store = fleet::FleetStore::open(folder->path() + "/fleet.state");
  ASSERT_TRUE(store) << store.error().message;
  const fleet::StoredFleet state = good((*store)->load());
  EXPECT_EQ(state.file_sha256, sha256(text_of("site-9ef209c/fleet.yaml")).hex());
  EXPECT_EQ(state.tasks.size(), 5U);
  // A stream's id is made of the owner, its task and its node.
  EXPECT_EQ(state.streams.size(), 4U);
  for (const char* task : {"door", "yard", "porch", "views"})
    EXPECT_EQ(state.streams.count(sha256(state.owner + "\n" + task + "\ngateway").hex()), 1U) << task;
}

// 1.3.0 leaves the field for the node empty: only the text names it. Failures in a row are one result with the last error.
TEST(StoredResults, FailuresKeepTheirCodeNodeAndText) {
  const auto folder = TempFolder::make("stored-test");
  ASSERT_TRUE(folder);
  const std::string path = folder->path() + "/gateway.sqlite";
  std::filesystem::copy(stored("node-failures-1/gateway/streams/gateway.sqlite"), path);
  const auto store = streams::StreamStore::open(path, 1'000'000);
  ASSERT_TRUE(store) << store.error().message;
  using Row = std::tuple<std::uint64_t, std::uint32_t, ErrorCode, std::string, std::string>;
  std::map<std::string, std::vector<Row>> rows;
  for (const auto& stream : good((*store)->streams(true))) {
    for (const auto& kept : (*store)->after({.id = stream.request.id}, 64, 1 << 20)) {
      const wire::StreamAnswer& answer = kept->answer;
      EXPECT_EQ(kept->payload.empty(), answer.failed > 0);
      rows[stream.request.task].emplace_back(answer.number, answer.failed, answer.why.code, answer.why.node, answer.why.message);
    }
    EXPECT_EQ((*store)->figures(stream.request.id).lost, 0U);
  }
  const auto success = [](std::uint64_t number) { return Row(number, 0, Error().code, "", ""); };
  for (const auto& [task, node] : std::map<std::string, std::string>{{"near", "gateway"}, {"far", "server"}}) {
    const std::string start = "node " + node + ": [engine] running the model: indices element out of data bounds, idx=";
    const std::string end = " must be within the inclusive range [-3,2]";
    EXPECT_THAT(rows[task], ElementsAre(success(1), Row(2, 1, ErrorCode::kInvalidArgument, "", start + "7" + end), success(3),
                                        Row(5, 2, ErrorCode::kInvalidArgument, "", start + "9" + end), success(6)));
  }
  EXPECT_THAT(rows["door"], ElementsAre(success(1), success(2), success(3),
                                        Row(8, 5, ErrorCode::kDisconnected, "",
                                            "[peer] node 'gateway' at 127.77.0.131:27411: node gateway: [node] the next node "
                                            "'server' cannot be reached from here (is it running, and not behind NAT or a "
                                            "firewall?)")));
}

TEST(StoredResults, FailuresKeepTheirCauseAndFix) {
  const auto folder = TempFolder::make("stored-test");
  ASSERT_TRUE(folder);
  const std::string path = folder->path() + "/gateway.sqlite";
  std::filesystem::copy(stored("node-failures-2.sqlite"), path);
  const auto store = streams::StreamStore::open(path, 1'000'000);
  ASSERT_TRUE(store) << store.error().message;
  std::map<std::string, std::vector<Error>> failures;
  for (const auto& stream : good((*store)->streams(true)))
    for (const auto& kept : (*store)->after({.id = stream.request.id}, 64, 1 << 20))
      if (kept->answer.failed > 0) failures[stream.request.task].push_back(kept->answer.why);
  const Error engine{ErrorCode::kInvalidArgument,
                     "running the model: indices element out of data bounds, idx=7 must be within the inclusive range [-3,2]",
                     {},
                     "server"};
  ASSERT_EQ(failures["far"].size(), 2U);
  EXPECT_EQ(failures["far"].front(), with_context(engine, "node server"));
  const Error outage{ErrorCode::kDisconnected, "the next node 'server' cannot be reached from 'gateway'", {}, "server"};
  EXPECT_THAT(failures["door"], ElementsAre(with_fix(outage, "is it running, and not behind NAT or a firewall?")));
}

TEST(StoredCameras, AddressesAndKeyFrames) {
  const streams::NamedCameras cameras = good(streams::load_cameras(stored("site-9ef209c/cameras.yaml")));
  ASSERT_EQ(cameras.size(), 8U);
  for (const auto& [name, settings] : cameras) {
    EXPECT_EQ(settings.address, std::string("http://127.77.0.1:27413/") + name.back());
    EXPECT_EQ(settings.key_frames, name == "camera-7");
  }
}

TEST(StoredCalibration, Version1) {
  const Json file = Json::parse(text_of("calibration-1.json"));
  const Calibration calibration = good(parse_calibration(text_of("calibration-1.json"), "calibration-1.json"));
  EXPECT_EQ(calibration.host, file["host"].get<std::string>());
  ASSERT_EQ(calibration.operators.size(), file["operators"].size());
  for (std::size_t i = 0; i < calibration.operators.size(); ++i) {
    EXPECT_EQ(calibration.operators[i].kind, file["operators"][i]["kind"].get<std::string>());
    EXPECT_EQ(calibration.operators[i].time.count(), file["operators"][i]["time_ms"]);
  }
  EXPECT_EQ(calibration.memory.size(), file["memory"].size());
}

TEST(StoredJob, Version1) {
  const train::Job job = good(train::parse_job(text_of("job-1.yaml"), "job-1.yaml"));
  EXPECT_EQ(job.strategy.name, "fedavg");
  EXPECT_EQ(job.workers, 10U);
  EXPECT_EQ(job.strategy.number("fraction"), 0.5);
  EXPECT_EQ(job.rounds, 20U);
  EXPECT_EQ(job.optimiser.rate, 0.05);
}

// exits_test.py resumes the checkpoint.
TEST(StoredJob, ClassesOutputAndExitsInTheFileAndInItsCheckpoint) {
  const std::string bytes = text_of("exits-9ef209c/round-5.checkpoint");
  const auto checkpoint = train::parse_checkpoint(std::as_bytes(std::span(bytes)));
  ASSERT_TRUE(checkpoint) << checkpoint.error().message;
  EXPECT_EQ(checkpoint->round, 5U);
  EXPECT_EQ(checkpoint->model.size(), 130U);
  for (const std::string& text : {text_of("exits-9ef209c/job.yaml"), checkpoint->job}) {
    const train::Job job = good(train::parse_job(text, "job.yaml"));
    EXPECT_EQ(job.output, "scores");
    EXPECT_THAT(job.exits, ElementsAre(train::ExitLoss{"exit1", 0.5}));
    EXPECT_THAT(job.classes, ElementsAre("right", "left"));
  }
}

TEST(StoredCheckpoint, Version1) {
  const std::string bytes = text_of("checkpoint-1/smallest.tlc");
  const auto checkpoint = train::parse_checkpoint(std::as_bytes(std::span(bytes)));
  ASSERT_TRUE(checkpoint) << checkpoint.error().message;
  EXPECT_EQ(checkpoint->job, R"({"version":1})");
  EXPECT_EQ(checkpoint->round, 1U);
  EXPECT_THAT(checkpoint->model, ElementsAre(1, 2, 3));
  EXPECT_THAT(checkpoint->server_state, ElementsAre(std::byte{7}));
  // The first worker was away. The state of the second begins with its number now.
  ASSERT_EQ(checkpoint->worker_states.size(), 2U);
  EXPECT_TRUE(checkpoint->worker_states[0].empty());
  const std::byte none{0};
  EXPECT_THAT(checkpoint->worker_states[1],
              ElementsAre(std::byte{1}, none, none, none, none, none, none, none, std::byte{1}, std::byte{2}));
  EXPECT_THAT(checkpoint->bytes_by_worker, ElementsAre(5U, 6U));
  ASSERT_EQ(checkpoint->records.size(), 1U);
  EXPECT_EQ(checkpoint->records[0].loss, 0.5);
  EXPECT_EQ(checkpoint->records[0].accuracy, 0.25);
}

// tests/e2e/train_stored_test.cpp goes on from them.
TEST(StoredCheckpoint, EveryVersion) {
  std::size_t count = 0;
  for (const char* folder : {"checkpoint-2"})
    for (const std::string& name : good(list_files(stored(folder)))) {
      ++count;
      SCOPED_TRACE(std::string(folder) + "/" + name);
      const std::string bytes = text_of(std::string(folder) + "/" + name);
      const auto checkpoint = train::parse_checkpoint(std::as_bytes(std::span(bytes)));
      ASSERT_TRUE(checkpoint) << checkpoint.error().message;
      const auto job = train::parse_job(checkpoint->job, "its job");
      ASSERT_TRUE(job) << job.error().message;
      EXPECT_EQ(name, job->strategy.name + ".tlc");
      EXPECT_EQ(checkpoint->round, 5U);
      ASSERT_EQ(checkpoint->records.size(), 5U);
      EXPECT_EQ(checkpoint->model.size(), 93U);
      ASSERT_EQ(checkpoint->worker_states.size(), job->workers);
      for (std::uint64_t worker = 0; worker < job->workers; ++worker) {
        train::StateReader state(checkpoint->worker_states[worker]);
        EXPECT_EQ(good(state.number()), worker);
      }
      EXPECT_TRUE(std::all_of(checkpoint->records.begin(), checkpoint->records.end(),
                              [](const train::RoundRecord& record) { return record.loss > 0 && record.loss < 5; }));
    }
  EXPECT_EQ(count, 3U);
}

}  // namespace
}  // namespace tideline
