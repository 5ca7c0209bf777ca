// Windows, targets and groups of recordings against values written out by hand, and the regression losses against differences.
#include "models/data/recordings.h"

#include <cstdlib>
#include <filesystem>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/data/divide.h"
#include "models/data/loss.h"

namespace tideline::train {
namespace {

class Recordings : public testing::Test {
 protected:
  void put(const std::string& name, std::string_view text) const {
    const std::filesystem::path path = top_ + "/" + name;
    ASSERT_TRUE(make_folders(path.parent_path().string()));
    ASSERT_TRUE(write_file_atomic(path.string(), text));
  }
  static RecordingOptions options(const std::string& input, const std::string& label = "") {
    return {.input = read_signal_section(parse_yaml(input, "input").value()).value(), .label = label};
  }
  Result<DataSet> read(const RecordingOptions& options, const Target& target,
                       const std::vector<std::string>& classes = {}) const {
    return read_recordings("csv:" + top_, options, target, classes, {"x", DType::kFloat32, {-1, -1, -1}});
  }
  std::string refusal(const RecordingOptions& options, const Target& target, const std::vector<std::string>& classes = {}) const {
    const auto data = read(options, target, classes);
    return data ? "" : data.error().message;
  }
  static std::vector<float> numbers(const Tensor& tensor) {
    const std::span values(reinterpret_cast<const float*>(tensor.data.data()), tensor.data.size() / sizeof(float));
    return {values.begin(), values.end()};
  }

  const TempFolder folder_ = TempFolder::make("recordings").value();
  const std::string top_ = folder_.path() + "/data";
};

TEST_F(Recordings, NeitherAWindowNorItsHorizonSpansAGapOrTwoFiles) {
  put("a.csv", "time,x,y\n0,1,10\n1,2,20\n2,3,30\n3,4,40\n4,5,50\n99,6,60\n100,7,70\n101,8,80\n");
  put("b.csv", "y;time;x\n90;102;9,0\n100;103;10,0\n110;104;11,0\n120;105;12,5\n");
  const Target target{.kind = TargetKind::kValues, .fields = {"y", "x"}, .horizon = 2, .mean = {10, 1}, .std = {10, 2}};
  const auto data = read(options("{window: {length: 2, hop: 1}, fields: [x], mean: 1, std: 2}"), target);
  ASSERT_TRUE(data) << data.error().message;
  EXPECT_THAT(numbers(data->samples), testing::ElementsAre(0, 0.5, 0.5, 1, 4, 4.5));
  EXPECT_THAT(data->targets, testing::ElementsAre(30, 3, 40, 4, 40, 4, 50, 5, 110, 11, 120, 12.5));
  EXPECT_THAT(data->last_values, testing::ElementsAre(20, 2, 30, 3, 100, 10));
  EXPECT_THAT(data->notes, testing::ElementsAre(testing::HasSubstr("1 gap")));
  EXPECT_THAT(make_targets(*data, std::vector<std::uint32_t>{1}, target, {}).value(), testing::ElementsAre(3, 1.5, 4, 2));
}

TEST_F(Recordings, AClockWithoutSummerTimeNeedsNoSetting) {
  ::setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
  for (const char* day : {"2024-03-31", "2024-10-27"})
    put(fmt::format("{}.csv", day), fmt::format("time,x\n{0} 01:00,1\n{0} 02:00,2\n{0} 03:00,3\n", day));
  const auto data = read(options("{window: {length: 3, hop: 3}, fields: [x]}"), {.kind = TargetKind::kInput});
  ASSERT_TRUE(data) << data.error().message;
  EXPECT_THAT(numbers(data->samples), testing::ElementsAre(1, 2, 3, 1, 2, 3));
}

TEST_F(Recordings, AWindowHasTheLabelOfItsLastReadingAndIsAnomalousIfAnyIs) {
  put("a.csv", "x,what,bad\n1,walk,0\n2,walk,0\n3,walk,1\n4,run,0\n5,run,0\n6,,0\n");
  const std::string input = "{window: {length: 2, hop: 2}, fields: [x]}";
  const auto data = read(options(input, "what"), {});
  ASSERT_TRUE(data) << data.error().message;
  EXPECT_THAT(data->classes, testing::ElementsAre("run", "walk"));
  EXPECT_THAT(data->labels, testing::ElementsAre(1, 0));
  EXPECT_THAT(data->notes, testing::ElementsAre(testing::HasSubstr("no label: 1")));
  EXPECT_THAT(read(options(input, "what"), {}, {"sit", "walk", "run"})->labels, testing::ElementsAre(1, 2));
  EXPECT_THAT(refusal(options(input, "what"), {}, {"walk", "sit"}), testing::HasSubstr("'run' is none of the classes"));
  EXPECT_THAT(read(options(input, "bad"), {.kind = TargetKind::kAnomaly})->labels, testing::ElementsAre(0, 1, 0));
  EXPECT_THAT(refusal(options(input, "what"), {.kind = TargetKind::kAnomaly}), testing::HasSubstr("a.csv:2"));
}

TEST_F(Recordings, FilesOfOneNameInTheClassFoldersStayWithOneWorker) {
  for (const char* name : {"run/a.csv", "run/b.csv", "walk/a.csv", "walk/b.csv"}) put(name, "x\n1\n2\n");
  const auto data = read(options("{window: {length: 2, hop: 2}}"), {});
  ASSERT_TRUE(data) << data.error().message;
  EXPECT_THAT(data->labels, testing::ElementsAre(0, 0, 1, 1));
  EXPECT_THAT(divide(data->files, {.rule = DivideRule::kByFile, .workers = 2}).value(),
              testing::ElementsAre(testing::UnorderedElementsAre(0, 2), testing::UnorderedElementsAre(1, 3)));
  EXPECT_FALSE(divide(data->files, {.rule = DivideRule::kByFile, .workers = 3}));
}

TEST_F(Recordings, TheSurveyFindsFieldsAndMoments) {
  put("a.csv", "x,still,y\n1,7,0\n3,7,10\n1,7,0\n3,7,30\n");
  const std::vector<std::string> wheres{"csv:" + top_};
  const auto survey =
      survey_recordings(wheres, options("{window: {length: 2, hop: 2}}"), {.kind = TargetKind::kValues, .fields = {"y"}});
  ASSERT_TRUE(survey) << survey.error().message;
  EXPECT_THAT(survey->fields, testing::ElementsAre("x", "still"));
  EXPECT_THAT(survey->mean, testing::ElementsAre(2, 7));
  EXPECT_THAT(survey->std, testing::ElementsAre(1, 1));
  EXPECT_THAT(survey->target_mean, testing::ElementsAre(20));
  EXPECT_THAT(survey->target_std, testing::ElementsAre(10));
}

TEST_F(Recordings, RefusalsNameTheCause) {
  const RecordingOptions pairs = options("{window: {length: 2, hop: 2}, fields: [x]}");
  put("notes.txt", "x\n1\n2\n");
  EXPECT_THAT(refusal(pairs, {}), testing::HasSubstr("has no .csv"));
  put("a.csv", "x\n1\n");
  EXPECT_THAT(refusal(pairs, {}), testing::HasSubstr("is in no class folder"));
  EXPECT_THAT(refusal(pairs, {.kind = TargetKind::kInput}), testing::HasSubstr("no window of 2 readings"));
  EXPECT_THAT(refusal(pairs, {.kind = TargetKind::kValues, .fields = {"x"}}), testing::HasSubstr("give a horizon"));
  EXPECT_THAT(refusal(pairs, {.kind = TargetKind::kValues, .fields = {"power"}}), testing::HasSubstr("power"));
}

TEST(RegressionLoss, HasItsValueAndTheSlopeOfItsDifferences) {
  const std::vector<float> targets{1, 1, 1, 1};
  const TensorSpec spec{"", DType::kFloat32, {2, 2}};
  for (const auto& [kind, mean] :
       {std::pair{LossKind::kMse, 13.3125 / 4}, {LossKind::kMae, 5.75 / 4}, {LossKind::kHuber, 4.15625 / 4}}) {
    std::vector<float> outputs{1.5F, 4, -1, 0.75F};
    const auto loss = [&, of = kind] {
      return regression_loss(of, {&spec, std::as_bytes(std::span(outputs))}, targets, 2).value();
    };
    EXPECT_DOUBLE_EQ(loss().mean, mean);
    const std::vector<float> before = outputs;
    const Loss exact = loss();
    for (std::size_t i = 0; i < outputs.size(); ++i) {
      outputs[i] = before[i] + 0.125F;
      const double above = loss().mean;
      outputs[i] = before[i] - 0.125F;
      EXPECT_NEAR(reinterpret_cast<const float*>(exact.gradient.data.data())[i], (above - loss().mean) / 0.25, 1e-6);
      outputs = before;
    }
    EXPECT_FALSE(regression_loss(kind, {&spec, std::as_bytes(std::span(outputs))}, std::span(targets).first(2), 2));
  }
}

}  // namespace
}  // namespace tideline::train
