#include "runtime/events/task_program.h"

#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include "net/results/result_json.h"
#include "runtime/events/result_details.h"

namespace tideline {
namespace {

TEST(TaskProgram, APlainCameraNeedsNoneAndStateReadsBack) {
  EXPECT_EQ(write_task_program({}), "");
  const TaskProgram program{.drop = "oldest", .state = {1, 3}};
  EXPECT_EQ(parse_task_program(write_task_program(program)).value(), program);
}

TEST(TaskProgram, AFeatureOfALaterReleaseIsRefusedByName) {
  const auto read = parse_task_program(write_task_program({.state = {1}}) + "\x12\x05radar");
  EXPECT_EQ(read.error().code, ErrorCode::kUnsupported);
  EXPECT_THAT(read.error().message, testing::HasSubstr("too old for the task's radar"));
  EXPECT_EQ(parse_task_program("\xff").error().code, ErrorCode::kInvalidArgument);
  EXPECT_FALSE(parse_task_program(write_task_program({.silence = SilenceGate()})));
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
