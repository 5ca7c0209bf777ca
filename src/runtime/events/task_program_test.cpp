#include "runtime/events/task_program.h"

#include <cstdlib>

#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include "core/platform/files.h"
#include "net/results/result_json.h"
#include "net/wire/stream_messages.h"
#include "runtime/events/result_details.h"

namespace tideline {
namespace {

TEST(TaskProgram, APlainCameraNeedsNoneAndStateReadsBack) {
  EXPECT_EQ(write_task_program({}), "");
  const TaskProgram program{.drop = "oldest", .state = {1, 3}};
  EXPECT_EQ(parse_task_program(write_task_program(program)).value(), program);
}

TEST(TaskProgram, AnUnknownFeatureIsRefusedByName) {
  const auto read = parse_task_program(write_task_program({.state = {1}}) + "\x12\x05radar");
  EXPECT_EQ(read.error().code, ErrorCode::kUnsupported);
  EXPECT_THAT(read.error().message, testing::HasSubstr("does not support the task's radar"));
  EXPECT_EQ(parse_task_program("\xff").error().code, ErrorCode::kInvalidArgument);
  EXPECT_FALSE(parse_task_program(write_task_program({.silence = SilenceGate()})));
}

TEST(TaskProgram, TermsForTheDispatcherReadBackNeedNothingAndAreChecked) {
  const TaskProgram program{
      .dispatch = HostedDispatch{.interval_us = 200'000,
                                 .contract = {.priority = -3, .guaranteed_hz = 2, .deadline = Millis(900), .group = "doors"},
                                 .first = {.latency = Millis(80), .link = "gateway->server ", .link_time = Millis(40)},
                                 .fallback = {.engine = "gateway", .workers = 2, .share = 0, .is_last_resort = true}}};
  EXPECT_THAT(program.needs(), testing::IsEmpty());
  EXPECT_EQ(parse_task_program(write_task_program(program)).value(), program);
  const auto is_refused = [&](void (*damage)(HostedDispatch&)) {
    TaskProgram damaged = program;
    damage(*damaged.dispatch);
    return !parse_task_program(write_task_program(damaged));
  };
  EXPECT_TRUE(is_refused([](HostedDispatch& terms) { terms.interval_us = 0; }));
  EXPECT_TRUE(is_refused([](HostedDispatch& terms) { terms.contract.priority = -1001; }));
  EXPECT_TRUE(is_refused([](HostedDispatch& terms) { terms.first.latency = Millis::max(); }));
  EXPECT_TRUE(is_refused([](HostedDispatch& terms) { terms.fallback.workers = 0; }));
}

TaskProgram program_with_budget() {
  wire::StartStream exact{.task = "exact", .camera = "exact", .roots = {0}, .outputs = {{"y", DType::kFloat32, {2, 6}}}};
  exact.parts.emplace_back().program.stages.push_back({.inputs = {"x"}, .outputs = {"x"}});
  InputSection input;
  input.tensor = "x";
  input.width = input.height = 32;
  const ModelSignature signature{.endings = {{{"y", DType::kFloat32}}},
                                 .input = parse_input_section_json(write_input_section(input)).value()};
  TaskProgram program{.dispatch = HostedDispatch{.first = {.option = "h264:qp34"}, .fallback = {.share = 0}},
                      .budget = HostedBudget{.rules = {.max_loss = 0.03,
                                                       .signature = signature,
                                                       .parts = {{.name = "y", .type = ResultType::kBoxes}},
                                                       .threshold = BoxThreshold{0.5, 0.1},
                                                       .can_follow = true},
                                             .orders = {.following = {"", "h264:qp34"}, .fit = 7, .sample = 9},
                                             .exact = exact}};
  program.dispatch->contract.video["h264:qp34"] = {.lower = {{36, 0.02}}, .income = 0.01};
  return program;
}

TaskProgram stored(const std::string& name) {
  const char* const source = std::getenv("TIDELINE_SOURCE_DIR");
  const std::string root = source != nullptr ? source : ".";
  return parse_task_program(read_file(root + "/tests/stored/" + name, 1 << 20).value()).value();
}

TEST(TaskProgram, FurtherCutsReadBackAndAreChecked) {
  HostedDispatch terms{.fallback = {.share = 0}};
  terms.first.cuts = {.gateway = "gateway", .server = "server", .workers = 2, .planned = {.blocks = 4}, .installs_ahead = true};
  for (const std::uint32_t blocks : {2U, 7U}) {
    terms.first.cuts.others.push_back({blocks, "raw", 900, Millis(60), Millis(30), Millis(20), Millis(10)});
    terms.cuts[blocks] = {"split", program_with_budget().budget.value().exact, {{"server", 500, 40}}};
  }
  EXPECT_EQ(parse_task_program(write_task_program({.dispatch = terms})).value().dispatch, terms);
  EXPECT_EQ(stored("task-program-cuts-1.bin").dispatch, terms);
  const auto is_refused = [&](void (*damage)(HostedDispatch&)) {
    HostedDispatch damaged = terms;
    damage(damaged);
    return !parse_task_program(write_task_program({.dispatch = damaged}));
  };
  EXPECT_TRUE(is_refused([](HostedDispatch& one) { one.first.cuts.planned.blocks = 9; }));
  EXPECT_TRUE(is_refused([](HostedDispatch& one) { one.first.cuts.workers = 0; }));
  EXPECT_TRUE(is_refused([](HostedDispatch& one) { one.first.cuts.others.back().link_time = Millis(-1); }));
  EXPECT_TRUE(is_refused([](HostedDispatch& one) { one.cuts.at(2).plan.parts.clear(); }));
}

TEST(TaskProgram, AStoredBudgetOpensWhole) {
  TaskProgram program = program_with_budget();
  EXPECT_EQ(stored("task-program-budget-1.bin"), program);
  program.budget->rules.steers_video = true;
  EXPECT_EQ(stored("task-program-budget-1-steered.bin"), program);
  program.dispatch->contract.fleet = 9;
  program.dispatch->first.cores = CoreUse::kAll;
  EXPECT_EQ(stored("task-program-budget-1-fleet.bin"), program);
}

TEST(TaskProgram, ABudgetReadsBackAndAnUnusableOneIsRefused) {
  TaskProgram program = program_with_budget();
  program.budget->rules.steers_video = true;
  EXPECT_THAT(program.needs(), testing::ElementsAre("accuracy budget"));
  const auto read = parse_task_program(write_task_program(program));
  ASSERT_TRUE(read) << read.error().message;
  EXPECT_EQ(*read, program);
  const auto is_refused = [&](void (*damage)(TaskProgram&)) {
    TaskProgram damaged = program;
    damage(damaged);
    return !parse_task_program(write_task_program(damaged));
  };
  EXPECT_TRUE(is_refused([](TaskProgram& task) { task.dispatch.reset(); }));
  EXPECT_TRUE(is_refused([](TaskProgram& task) { task.state = {1}; }));
  EXPECT_TRUE(is_refused([](TaskProgram& task) { task.budget->rules.parts[0].tensor = 1; }));
  EXPECT_TRUE(is_refused([](TaskProgram& task) { task.budget->rules.threshold.reset(); }));
  EXPECT_TRUE(is_refused([](TaskProgram& task) { task.budget->rules.signature.input.reset(); }));
  EXPECT_TRUE(is_refused([](TaskProgram& task) { task.dispatch->contract.video["h264:qp34"].lower[0].quantiser = 99; }));
}

TEST(TaskProgram, TilesReadBackAndUnsafeOnesAreRefused) {
  wire::StartStream plan{.task = "tiles", .camera = "tiles", .roots = {0}, .outputs = {{"y", DType::kFloat32, {1, 4, 5, 3}}}};
  plan.parts.emplace_back().program.stages.push_back({.inputs = {"x"}, .outputs = {"x"}});
  const TaskProgram program{.tiles = HostedTiles{.input = {"x", DType::kFloat32, {1, 3, 10, 10}},
                                                 .output = {"y", DType::kFloat32, {1, 4, 5, 5}},
                                                 .rows = {0, 0, 10},
                                                 .columns = {2, 1, 8},
                                                 .height = 5,
                                                 .width = 3,
                                                 .tiles = {{0, 0}, {0, 2}},
                                                 .workers = {plan},
                                                 .behind = plan,
                                                 .is_stealing = true}};
  EXPECT_THAT(program.needs(), testing::ElementsAre("tiles"));
  EXPECT_EQ(parse_task_program(write_task_program(program)).value(), program);
  const auto expect_refusal = [&](const char* why, void (*damage)(HostedTiles&)) {
    TaskProgram damaged = program;
    damage(*damaged.tiles);
    const auto read = parse_task_program(write_task_program(damaged));
    EXPECT_THAT(read ? "" : read.error().message, testing::HasSubstr(why));
  };
  expect_refusal("do not cover", [](HostedTiles& tiles) { tiles.tiles.back().column = 3; });
  expect_refusal("do not cover", [](HostedTiles& tiles) { tiles.tiles.front().column = -1; });
  expect_refusal("do not cover", [](HostedTiles& tiles) { tiles.tiles.pop_back(); });
  expect_refusal("invalid size", [](HostedTiles& tiles) { tiles.input.shape.pop_back(); });
  expect_refusal("invalid size", [](HostedTiles& tiles) { tiles.columns.length = -8; });
  expect_refusal("need more than",
                 [](HostedTiles& tiles) { tiles.output.shape[1] = tiles.rows.length = tiles.columns.length = 65536; });
  expect_refusal("1 to 65 nodes", [](HostedTiles& tiles) { tiles.workers.clear(); });
  expect_refusal("invalid plan", [](HostedTiles& tiles) { tiles.behind->parts.front().program.stages.clear(); });
}

TEST(TaskProgram, LayersReadBackAndUnsafeOnesAreRefused) {
  const TensorSpec row{"x", DType::kFloat32, {1, 2}};
  wire::StartStream plan{.task = "tiles", .camera = "tiles", .roots = {0}, .outputs = {row}};
  plan.parts.emplace_back().program.stages.push_back({.inputs = {"x"}, .outputs = {"x"}});
  const HostedLayer layer{
      .before = plan, .input = row, .output = row, .parts = {{{{0}, {0, 1}}, plan, plan}, {{{1}, {1}}, plan, plan}}};
  const TaskProgram program{.tiles = HostedTiles{.input = row, .output = row, .layers = {layer, layer}}};
  EXPECT_THAT(program.needs(), testing::ElementsAre("divided layers"));
  EXPECT_EQ(parse_task_program(write_task_program(program)).value(), program);
  const auto expect_refusal = [&](const char* why, void (*damage)(HostedLayer&)) {
    TaskProgram damaged = program;
    damage(damaged.tiles->layers.back());
    const auto read = parse_task_program(write_task_program(damaged));
    EXPECT_THAT(read ? "" : read.error().message, testing::HasSubstr(why));
  };
  expect_refusal("invalid size", [](HostedLayer& last) { last.parts[0].neurons.inputs = {2}; });
  expect_refusal("invalid size", [](HostedLayer& last) { last.output.shape = {2, 2}; });
  expect_refusal("invalid size", [](HostedLayer& last) { last.input.shape = {1, -1}; });
  expect_refusal("do not cover", [](HostedLayer& last) { last.parts[1].neurons.neurons = {0}; });
  expect_refusal("do not cover", [](HostedLayer& last) { last.parts[1].neurons.neurons = {2}; });
  expect_refusal("invalid plan", [](HostedLayer& last) { last.parts.emplace_back(); });
  expect_refusal("need more than", [](HostedLayer& last) { last.input.shape = last.output.shape = {1 << 24, 2}; });
}

TEST(TaskProgram, StripsReadBackAndUnsafeOnesAreRefused) {
  wire::StartStream plan{.task = "tiles", .camera = "tiles", .roots = {0}, .outputs = {wire::Receipt::spec()}};
  plan.parts.emplace_back().program.stages.push_back({.inputs = {"x"}, .outputs = {"x"}});
  const TensorSpec map{"x", DType::kFloat32, {1, 3, 10, 10}};
  const StripStep::Window window{.padding = 1, .extent = 3, .made = {10}, .made_lines = 10};
  const StripPart part{.tensors = {{map, {10}}, {map, {10}}, {map, {10}, 1}},
                       .steps = {{.reads = {{0, {window}}}, .makes = {1}, .layout = {10}},
                                 {.reads = {{1, {window}}}, .makes = {2}, .kept = {1}, .layout = {10}}}};
  const TaskProgram program{.tiles =
                                HostedTiles{.input = map, .output = map, .workers = {plan, plan}, .strips = part, .speeds = {1}}};
  EXPECT_THAT(program.needs(), testing::ElementsAre("strips"));
  EXPECT_EQ(parse_task_program(write_task_program(program)).value(), program);
  const auto expect_refusal = [&](const char* why, void (*damage)(HostedTiles&)) {
    TaskProgram damaged = program;
    damage(*damaged.tiles);
    const auto read = parse_task_program(write_task_program(damaged));
    EXPECT_THAT(read ? "" : read.error().message, testing::HasSubstr(why));
  };
  expect_refusal("invalid step", [](HostedTiles& tiles) { tiles.strips->steps[0].reads[0].tensor = 1; });
  expect_refusal("invalid step", [](HostedTiles& tiles) { tiles.strips->steps[1].kept = {3}; });
  expect_refusal("invalid size", [](HostedTiles& tiles) { tiles.strips->tensors[1].layout.scale = 2; });
  expect_refusal("do not cover", [](HostedTiles& tiles) { tiles.strips->axis = 4; });
  expect_refusal("invalid plan", [](HostedTiles& tiles) { tiles.speeds = {0}; });
  expect_refusal("invalid plan", [](HostedTiles& tiles) { tiles.workers[0].outputs = {tiles.input}; });
  expect_refusal("need more than", [](HostedTiles& tiles) { tiles.strips->tensors[1].spec.shape = {1, 65536, 10, 65536}; });
}

TEST(ResultDetails, EveryKindOfSecondResultGivesTheSameJson) {
  const Detection text{.prediction = {.score = 0.5}, .x2 = 3, .y2 = 4, .corners = {{0, 0}, {3, 0}, {3, 4}, {0, 4}}};
  const Detection car{.prediction = {0, 0.25, "car"}, .x1 = 1, .y1 = 2, .x2 = 3, .y2 = 4};
  const OutputArrays arrays{.arrays = {{.spec = {"f", DType::kFloat32, {1, 2}}, .values = std::vector<float>{0.1F, -2}},
                                       {.spec = {"i", DType::kInt64, {1}}, .values = std::vector<std::int64_t>{-7}},
                                       {.spec = {"s", DType::kString, {1}}, .strings = std::vector<std::string>{"a"}},
                                       {.spec = {"large", DType::kFloat32, {9000}}}},
                            .named = {{"level", 2.5, "m", "distance", false}}};
  SecondResults results{
      .by_box = {nullptr, std::make_shared<const SecondResult>(SecondResult{.skipped = "late", .why = "slow"})}};
  for (const ModelResult& result : std::vector<ModelResult>{
           arrays, Classes{.rows = {{car.prediction}}}, Classes{.rows = {{}}, .is_text = true},
           Detections{.frames = {{.size = Detections::Size{8, 6}, .boxes = {text, car}}}, .is_in_image = true}})
    results.by_box.push_back(std::make_shared<const SecondResult>(SecondResult{.result = result}));
  InferResponse written, read;
  written.second = std::make_shared<const SecondResults>(results);
  const std::string bytes = write_result_details({.source = "pump", .file = "a.wav", .position_ms = 0}, written);
  FrameInfo frame;
  ASSERT_TRUE(read_result_details(std::as_bytes(std::span(bytes)), frame, read));
  const Detections first{.frames = {{.boxes = std::vector(results.by_box.size(), car)}}};
  EXPECT_EQ(result_json(with_second_results(first, read.second.get())), result_json(with_second_results(first, &results)));
  EXPECT_EQ(std::tie(frame.source, frame.file, frame.position_ms), std::make_tuple("pump", "a.wav", 0.0));
  EXPECT_EQ(write_result_details({}, {}), "");
}

}  // namespace
}  // namespace tideline
