// Goal: a detector is read only if a row of the table accounts for it, and its further inputs get the exporter's values.
// Method: models with fixed outputs in known and unknown layouts. tests/e2e/formats_test.cpp checks the decoded boxes.
#include "models/autoconfig/signatures.h"

#include <cmath>
#include <cstdlib>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/base/limits.h"
#include "core/image/stored_png.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/autoconfig/box_fit.h"
#include "models/autoconfig/reading.h"
#include "models/autoconfig/test_answers.h"

namespace tideline {
namespace {

using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;

class SignaturesTest : public testing::Test {
 protected:
  Result<Reading> read(const onnx::ModelProto& proto, const ReadingOptions& options = {}) const {
    TIDELINE_CHECK_OK(write_file_atomic(folder_.path() + "/net.onnx", proto.SerializeAsString()));
    TIDELINE_TRY(Reading reading, read_a_model(folder_.path() + "/net.onnx", options, {}));
    TIDELINE_TRY(reading.config, parse_model_config(write_model_yaml(reading), "written.yaml"));
    return reading;
  }

  // Values that scatter between `low` and `high`.
  static test::Fixed scattered(const std::string& name, const test::Dims& shape, float low, float high) {
    std::size_t count = 1;
    for (const std::int64_t dim : shape) count *= static_cast<std::size_t>(dim);
    std::vector<float> values(count);
    for (std::size_t i = 0; i < count; ++i)
      values[i] = low + (high - low) * static_cast<float>(std::fmod(std::abs(std::sin(static_cast<double>(i))) * 1e4, 1));
    return {name, shape, values};
  }

  TempFolder folder_ = TempFolder::make("tideline-signatures-test").value();
};

TEST_F(SignaturesTest, UnknownLayoutsGiveNeitherBoxesNorClasses) {
  const std::vector<std::vector<test::Fixed>> layouts{
      {scattered("scores for each scale", {128, 1}, 0, 1), scattered("b", {32, 1}, 0, 1), scattered("c", {128, 4}, 0, 4),
       scattered("d", {32, 4}, 0, 4)},
      {scattered("distributions", {1, 100, 32}, -4, 4), scattered("b", {1, 100, 80}, 0, 1)},
      {{"decoded scales", {1, 64, 85}, test::rows(64, 81)}, {"b", {1, 16, 85}, test::rows(16, 81)}},
      {scattered("separate objectness", {1, 84, 1}, 0, 1),
       {"b", {1, 84, 4}, test::rows(84, 0)},
       scattered("c", {1, 84, 3}, 0, 1)},
      {scattered("offsets from priors", {1, 1200, 4}, -1, 1.9F), scattered("b", {1, 1200, 2}, 0, 1)},
      {scattered("distances to the sides", {1, 84, 4}, 8, 20), scattered("b", {1, 84, 3}, 0, 1)},
      {scattered("sigmoids of anchors", {1, 252, 8}, 0.3F, 0.7F)},
      {scattered("key points", {1, 6, 56}, 0, 1)},
      {scattered("anchor-free heads", {1, 144, 8, 8}, -3, 3), scattered("b", {1, 144, 4, 4}, -3, 3),
       scattered("c", {1, 144, 2, 2}, -3, 3)},
      {scattered("one coarse grid", {1, 85, 5, 5}, 0, 1)}};
  for (const auto& outputs : layouts) {
    SCOPED_TRACE(outputs[0].name);
    const auto reading = read(test::answering(outputs));
    EXPECT_FALSE(reading && reading->config.output);
    EXPECT_THAT(reading ? reading->notes : std::vector{reading.error().message}, Contains(HasSubstr("#other-layouts")));
  }
}

TEST_F(SignaturesTest, AuxiliaryHeadsAreNamedAndLeftOut) {
  const std::vector<float> head = test::turned(test::rows(84, 2), 6);
  const Reading reading =
      read(test::answering({{"main", {1, 6, 84}, head}, {"aux", {1, 6, 84}, head}, scattered("raw", {1, 66, 8, 8}, -3, 3)}))
          .value();
  EXPECT_THAT(reading.config.output->tensors, ElementsAre("main"));
  EXPECT_THAT(reading.notes, Contains(HasSubstr("'aux', 'raw'")));
}

TEST_F(SignaturesTest, AHeadForTheSceneLeavesItADetector) {
  const test::Fixed head{"main", {1, 6, 84}, test::turned(test::rows(84, 2), 6)};
  for (const test::Dims& shape : {test::Dims{1, 3}, test::Dims{3}, test::Dims{1, 6}}) {
    const Reading reading = read(test::answering({head, scattered("scene", shape, -3, 3)})).value();
    EXPECT_EQ(reading.what, "a detector of 2 classes");
    EXPECT_THAT(reading.notes, Contains(HasSubstr("'scene'")));
  }
}

TEST_F(SignaturesTest, AColumnOfClassesIsNeitherAScoreNorACoordinate) {
  // `at`: the column of the classes, which are 0 or alternate. The others are relative corners and then a score.
  for (const std::size_t at : {0U, 4U})
    for (const std::size_t classes : {1U, 2U})
      for (const float score : {0.0F, 0.02F}) {
        std::vector<float> values;
        for (std::size_t i = 0; i < 300; ++i) {
          const float place = 0.1F + static_cast<float>(i % 40) / 100;
          std::vector<float> row{place, 0.6F - place, place + 0.3F, 0.9F - place, score};
          row.insert(row.begin() + static_cast<std::ptrdiff_t>(at), static_cast<float>(i % classes));
          values.insert(values.end(), row.begin(), row.end());
        }
        const auto reading = read(test::answering({{"output", {1, 300, 6}, values}}));
        EXPECT_FALSE(reading && reading->config.output) << "column " << at << ", " << classes << " classes, score " << score;
      }
}

// One final box in a row of 7 values. The columns `first` and `first` + 2 follow the darkest column of the image.
onnx::ModelProto following_detector(std::size_t first, bool is_channels_last, float offset = 0) {
  onnx::ModelProto proto = test::empty_model();
  test::add_input(proto, "images", is_channels_last ? test::Dims{1, 64, 64, 3} : test::Dims{1, 3, 64, 64});
  const auto set = [](onnx::NodeProto* node, const char* name, std::int64_t value) {
    test::add_attribute(node, name, onnx::AttributeProto::INT)->set_i(value);
  };
  auto* mean = test::add_node(proto, "ReduceMean", {"images"}, {"columns"});
  test::set_ints(mean, "axes", {0, 1, is_channels_last ? 3 : 2});
  set(mean, "keepdims", 0);
  test::add_node(proto, "ArgMin", {"columns"}, {"darkest"});
  set(test::add_node(proto, "Cast", {"darkest"}, {"x"}), "to", onnx::TensorProto::FLOAT);
  std::vector<float> follows(14, 0);
  follows[first] = follows[first + 2] = 1;
  std::vector<float> rows{0, 12, 12, 36, 36, 0.9F, 3, 0, 0, 0, 0, 0, 0, 0};
  rows[first] += offset;
  rows[first + 2] += offset;
  test::add_weight(proto, "follows", {1, 2, 7})->set_raw_data(follows.data(), follows.size() * sizeof(float));
  test::add_weight(proto, "rows", {1, 2, 7})->set_raw_data(rows.data(), rows.size() * sizeof(float));
  test::add_node(proto, "Mul", {"x", "follows"}, {"shift"});
  test::add_node(proto, "Add", {"rows", "shift"}, {"output"});
  test::add_output(proto, "output", {1, 2, 7});
  return proto;
}

TEST_F(SignaturesTest, AShiftedImageTellsXFromY) {
  for (const bool is_channels_last : {false, true}) {
    EXPECT_EQ(read(following_detector(1, is_channels_last)).value().config.output.value().steps[0].columns.at(1), BoxColumn::kX1);
    const Reading y_first = read(following_detector(2, is_channels_last)).value();
    EXPECT_FALSE(y_first.config.output);
    EXPECT_THAT(y_first.notes, Contains(HasSubstr("x and y are in another order")));
    EXPECT_THAT(y_first.notes, Contains(HasSubstr("#other-layouts")));
  }
}

TEST_F(SignaturesTest, AnObjectThatTheShiftPushesOutIsFollowedTheOtherWay) {
  constexpr std::size_t kSide = 64, kDarkColumn = 58;
  std::vector<std::uint8_t> pixels(kSide * kSide, 200);
  for (std::size_t row = 0; row < kSide; ++row) pixels[row * kSide + kDarkColumn] = 0;
  const ReadingOptions with_photo{.photo = folder_.path() + "/border.png"};
  const ImageView image{.width = kSide, .height = kSide, .channels = 1, .pixels = pixels.data()};
  ASSERT_TRUE(write_file_atomic(with_photo.photo, encode_stored_png(image).value()));
  // The box ends at the dark column.
  EXPECT_TRUE(read(following_detector(1, false, -36), with_photo).value().config.output);
  EXPECT_THAT(read(following_detector(2, false, -36), with_photo).value().notes, Contains(HasSubstr("in another order")));
}

TEST_F(SignaturesTest, InACrowdABoxIsNotTakenForItsNeighbour) {
  const OutputStep step = read(following_detector(1, false)).value().config.output.value().steps[0];
  // Each face has a neighbour that the shift brings to just below it.
  const auto crowd = [](float shift, bool is_y_first) {
    std::vector<float> rows;
    for (int i = 0; i < 6; ++i) {
      const float x = 42 - 8 * static_cast<float>(i) + shift, y = 2 + 5 * static_cast<float>(i);
      const auto [a, b] = is_y_first ? std::pair(y, x) : std::pair(x, y);
      rows.insert(rows.end(), {0, a, b, a + 4, b + 4, 0.9F, 3});
    }
    return rows;
  };
  const TensorSpec spec{"output", DType::kFloat32, {1, 6, 7}};
  for (const bool is_y_first : {false, true}) {
    const std::vector<float> before = crowd(0, is_y_first), after = crowd(8, is_y_first);
    const TensorView was{&spec, std::as_bytes(std::span(before))}, is{&spec, std::as_bytes(std::span(after))};
    EXPECT_EQ(motion_of_boxes(step, {&was, 1}, {&is, 1}, 8), is_y_first ? BoxMotion::kVertical : BoxMotion::kHorizontal);
  }
}

TEST_F(SignaturesTest, BoxesThatCannotBeFollowedDoNotOutvoteThoseThatMove) {
  const OutputStep step = read(following_detector(1, false)).value().config.output.value().steps[0];
  const TensorSpec spec{"output", DType::kFloat32, {1, 2, 7}};
  const std::vector<float> before{0, 2, 2, 12, 12, 0.9F, 3, 0, 40, 40, 60, 60, 0.9F, 3};
  const auto motion = [&](float right, float down) {
    // The second box has fallen below the threshold.
    const std::vector<float> after{0, 2 + right, 2 + down, 12 + right, 12 + down, 0.9F, 3, 0, 40, 40, 60, 60, 0, 3};
    const TensorView was{&spec, std::as_bytes(std::span(before))}, is{&spec, std::as_bytes(std::span(after))};
    return motion_of_boxes(step, {&was, 1}, {&is, 1}, 4);
  };
  EXPECT_EQ(motion(0, 4), BoxMotion::kVertical);
  EXPECT_EQ(motion(4, 0), BoxMotion::kHorizontal);
}

TEST_F(SignaturesTest, WithoutMotionTheFileDecidesTheOrderOfTheAxes) {
  const test::Fixed list{"output", {1, 2, 7}, {0, 8, 20, 40, 50, 0.9F, 3, 0, 30, 10, 60, 30, 0.8F, 17}};
  EXPECT_TRUE(read(test::answering({list})).value().config.output);
  EXPECT_THAT(read(test::answering({list}, {1, 64, 64, 3})).value().notes, Contains(HasSubstr("y before x")));
  const auto named = read(test::answering({{"image_y1x1y2x2_score_class", {2, 7}, list.values}}));
  EXPECT_FALSE(named && named->config.output);
}

TEST_F(SignaturesTest, SizesHaveTheOrderOfTheirExporter) {
  onnx::ModelProto dfine = test::answering(
      {scattered("scores", {1, 300}, 0, 0), scattered("labels", {1, 300}, 0, 0), scattered("boxes", {1, 300, 4}, 0, 0)},
      {-1, 3, -1, -1});
  test::add_input(dfine, "orig_target_sizes", {-1, 2}, onnx::TensorProto::INT64);
  const Reading wide = read(dfine, {.aspect_ratio = 2}).value();
  EXPECT_EQ(setting_text(wide, "constants"), "{orig_target_sizes: [640, 320]}");
  EXPECT_THAT(wide.config.output->tensors, ElementsAre("boxes", "scores", "labels"));
  EXPECT_EQ(wide.config.input->resize, ResizeMode::kStretch);

  onnx::ModelProto paddle = test::answering({scattered("rows", {100, 6}, 0, 0), {"count", {1}, {0}}}, {1, 3, 32, 64});
  for (const char* name : {"im_shape", "scale_factor"}) test::add_input(paddle, name, {-1, 2});
  const Reading reading = read(paddle).value();
  EXPECT_EQ(setting_text(reading, "constants"), "{im_shape: [32, 64], scale_factor: 1}");
  EXPECT_EQ(reading.config.output->steps[0].columns.at(0), BoxColumn::kClass);
  EXPECT_EQ(reading.config.input->channels, ChannelOrder::kRgb);
}

TEST_F(SignaturesTest, AClassBeforeRelativeCornersIsNoPixelCoordinate) {
  std::vector<float> values;
  for (int row = 0; row < 300; ++row) {
    const float step = static_cast<float>(row % 10) / 32;
    values.insert(values.end(), {static_cast<float>(5 + row % 40), 0.2F + step, 0.3F + step, 0.6F + step, 0.7F + step, 0.01F});
  }
  const auto reading = read(test::answering({{"output", {1, 300, 6}, values}}));
  EXPECT_FALSE(reading && reading->config.output);
}

TEST_F(SignaturesTest, RelativeSizesAreReadAsCentresOnlyFromUltralytics) {
  onnx::ModelProto proto =
      test::answering({{"output0", {1, 2, 6}, {0.6F, 0.5F, 0.2F, 0.3F, 0.9F, 3, 0.3F, 0.7F, 0.1F, 0.2F, 0.8F, 17}}});
  const auto unknown = read(proto);
  EXPECT_FALSE(unknown && unknown->config.output);
  test::say(proto, "author", "Ultralytics");
  EXPECT_EQ(read(proto).value().config.output.value().steps[0].columns.at(0), BoxColumn::kCx);
}

TEST_F(SignaturesTest, TwoClassesDoNotHideTheLayoutOfRtDetr) {
  const auto format_of = [&](float last) {
    onnx::ModelProto proto = test::answering({{"output0", {1, 2, 6}, {0.3F, 0.3F, 0.5F, 0.5F, 0.9F, last, 0, 0, 0, 0, 0, 0}}});
    test::say_ultralytics(proto, "detect", "{0: 'cat', 1: 'dog'}");
    test::say(proto, "head", "RTDETRDecoder");
    return read(proto).value().config.output->steps[0];
  };
  EXPECT_EQ(format_of(1).columns.at(0), BoxColumn::kCx);
  EXPECT_EQ(format_of(0.01F).format, BoxFormat::kRows);
}

TEST_F(SignaturesTest, RfDetrStatesItsClassesAndNormalisation) {
  const auto with_metadata = [&](const std::string& text) {
    onnx::ModelProto proto =
        test::answering({{"dets", {1, 100, 4}, test::rows(100, 0, 1 / 64.0F)}, scattered("labels", {1, 100, 4}, -9, -1)});
    test::say(proto, "rfdetr_inference", text);
    return read(proto).value();
  };
  const Reading reading =
      with_metadata(R"({"means": [0.1, 0.2, 0.3], "stds": [1, 1, 1], "class_id_to_name": {"1": "cat", "3": "dog"}})");
  EXPECT_THAT(reading.config.output->labels, ElementsAre("0", "cat", "2", "dog"));
  EXPECT_THAT(reading.config.input->mean, ElementsAre(0.1F, 0.2F, 0.3F));
  EXPECT_EQ(reading.config.output->steps[0].scores, ScoreRule::kSigmoid);
  for (const char* broken : {"[]", "{", R"({"means": [0, 0, 0], "stds": [0, 0, 0]})"})
    EXPECT_THAT(with_metadata(broken).notes, Contains(HasSubstr("`rfdetr_inference` in the file is not used")));
}

TEST_F(SignaturesTest, ReadingsGiveClassesOnlyOnEvidence) {
  const auto series = [](const std::string& name) { return test::answering({{name, {1, 3}, {0.2F, 0.3F, 0.5F}}}, {1, 16, 1}); };
  for (const char* name : {"forecast", "output", "anomaly_scores"})
    EXPECT_FALSE(read(series(name)).value().config.output) << name;
  onnx::ModelProto labelled = series("output"), activated = series("output");
  test::say(labelled, "classes", "[idle, worn, broken]");
  test::add_node(activated, "Softmax", {"output"}, {"y"});
  activated.mutable_graph()->mutable_output(0)->set_name("y");
  for (const onnx::ModelProto& proto : {series("logits"), labelled, activated})
    EXPECT_EQ(read(proto).value().what, "a classifier of 3 classes");
}

TEST_F(SignaturesTest, AFinalSigmoidGivesClassesUnlessItMayRestoreReadings) {
  const auto has_classes = [&](const test::Dims& input, std::int64_t hidden, std::int64_t outputs) {
    onnx::ModelProto proto = test::empty_model();
    test::add_input(proto, "x", input);
    test::add_weight(proto, "first", {8, hidden}, 0.1F);
    test::add_weight(proto, "second", {hidden, outputs}, 0.1F);
    test::add_node(proto, "Flatten", {"x"}, {"row"});
    test::add_node(proto, "MatMul", {"row", "first"}, {"hidden"});
    test::add_node(proto, "MatMul", {"hidden", "second"}, {"sums"});
    test::add_node(proto, "Sigmoid", {"sums"}, {"y"});
    test::add_output(proto, "y", {1, outputs});
    return read(proto).value().config.output.has_value();
  };
  EXPECT_TRUE(has_classes({1, 8}, 4, 3));
  EXPECT_TRUE(has_classes({1, 8}, 16, 8)) << "as many labels as features";
  EXPECT_FALSE(has_classes({1, 8}, 4, 8)) << "an autoencoder";
  EXPECT_FALSE(has_classes({1, 8, 1}, 16, 3)) << "a forecast";
}

TEST_F(SignaturesTest, ImportedWeightsTakeAnyPhotoUpright) {
  const InputSection input = *parse_model_config(write_model_yaml(imagenet_classifier("net.onnx", 3)), "net.yaml").value().input;
  EXPECT_EQ(input, (InputSection{.orientation = Orientation::kExif,
                                 .width = 224,
                                 .height = 224,
                                 .resize = ResizeMode::kCrop,
                                 .mean = {0.485F, 0.456F, 0.406F},
                                 .std = {0.229F, 0.224F, 0.225F}}));
}

TEST_F(SignaturesTest, TheManualListsEveryRow) {
  const char* const source = std::getenv("TIDELINE_SOURCE_DIR");
  ASSERT_NE(source, nullptr);
  const std::string page = read_file(std::string(source) + "/docs/internals/init.md", limits::kYamlFileBytesMax).value();
  for (const std::string_view exporter : known_exporters())
    EXPECT_NE(page.find("| " + std::string(exporter) + " |"), std::string::npos) << exporter;
}

}  // namespace
}  // namespace tideline
