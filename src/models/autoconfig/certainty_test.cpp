// Goal: a value is "sure" only when the model's files state it and nothing contradicts them, and no reading rests on an empty
// result. Method: models with fixed outputs beside hub files; the expected means follow from the makers' formulas.
#include <fstream>
#include <random>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/platform/temp_folder.h"
#include "models/autoconfig/reading.h"
#include "models/autoconfig/test_answers.h"
#include "models/output/labels.h"
#include "models/stated/python_text.h"

namespace tideline {
namespace {

using testing::Contains;
using testing::Each;
using testing::ElementsAre;
using testing::FloatNear;
using testing::HasSubstr;

class CertaintyTest : public testing::Test {
 protected:
  void write(const std::string& name, const std::string& text) const {
    std::ofstream(folder_.path() + "/" + name, std::ios::binary) << text;
  }
  Result<Reading> read(const onnx::ModelProto& proto, const std::string& name = "net.onnx") const {
    write(name, proto.SerializeAsString());
    return read_a_model(folder_.path() + "/" + name, {}, {});
  }
  // A classifier of 64 x 64 pixels beside a preprocessor_config.json with these keys.
  Reading with_processor(const std::string& keys) const {
    write("preprocessor_config.json", "{" + keys + "}");
    return read(classifier()).value();
  }
  static onnx::ModelProto classifier() { return test::answering({{"logits", {1, 3}, {3, 1, -1}}}); }
  static onnx::ModelProto detector() { return test::answering({{"output0", {1, 6, 84}, test::turned(test::rows(84, 2), 6)}}); }
  // "sure", or why the setting is guessed.
  static std::string doubt(const Reading& reading, std::string_view setting) {
    for (const Remark& each : reading.remarks)
      if (each.setting == setting) return each.certainty == Certainty::kSure ? "sure" : each.why;
    return "missing";
  }

  TempFolder folder_ = TempFolder::make("tideline-certainty-test").value();
};

TEST_F(CertaintyTest, KeysThatChangePixelsAreRead) {
  const Reading flipped =
      with_processor(R"("image_processor_type": "ViTImageProcessor", "size": 64, "do_flip_channel_order": true,)"
                     R"( "image_mean": [0.1, 0.2, 0.3], "image_std": 0.5)");
  EXPECT_EQ(flipped.config.input->channels, ChannelOrder::kBgr);
  EXPECT_THAT(flipped.config.input->mean, ElementsAre(0.3F, 0.2F, 0.1F));
  EXPECT_THAT(flipped.config.input->std, Each(0.5F));
  for (const char* setting : {"channels", "mean", "resize"}) EXPECT_EQ(doubt(flipped, setting), "sure");
  EXPECT_EQ(with_processor(R"("size": 64, "image_processor_type": "MobileViTImageProcessor")").config.input->channels,
            ChannelOrder::kBgr);
  // byte / 127.5 - 1
  const Reading offset =
      with_processor(R"("size": 64, "rescale_factor": 0.00784313725, "rescale_offset": true, "do_normalize": false)");
  EXPECT_THAT(offset.config.input->mean, Each(FloatNear(0.5F, 1e-6F)));
  EXPECT_THAT(offset.config.input->std, Each(FloatNear(0.5F, 1e-6F)));
  // (byte - 102) / 51
  const Reading bytes = with_processor(R"("size": 64, "do_rescale": false, "image_mean": 102, "image_std": 51)");
  EXPECT_THAT(bytes.config.input->mean, Each(FloatNear(0.4F, 1e-6F)));
  EXPECT_THAT(bytes.config.input->std, Each(FloatNear(0.2F, 1e-6F)));
}

TEST_F(CertaintyTest, WhatIsNotUnderstoodIsNamed) {
  const std::string known = R"("size": 64, "image_mean": 0.5, "image_std": 0.5, )";
  const Reading unknown = with_processor(known + R"("do_color_quantize": true, "do_other": false, "clusters": null)");
  for (const char* setting : {"channels", "mean", "resize"})
    EXPECT_THAT(doubt(unknown, setting), testing::EndsWith("not understood: do_color_quantize"));
  EXPECT_THAT(doubt(with_processor(known + R"("do_rescale": "no")"), "mean"), HasSubstr("do_rescale"));
  EXPECT_THAT(doubt(with_processor(known + R"("rescale_factor": 0)"), "mean"), HasSubstr("rescale_factor"));
  EXPECT_THAT(doubt(with_processor(known + R"("crop_pct": 1.15)"), "resize"), HasSubstr("115 %"));
  EXPECT_FALSE(unknown.guesses_normalisation);
  EXPECT_TRUE(with_processor(known + R"("do_rescale": "no")").guesses_normalisation);
  EXPECT_TRUE(with_processor(R"("size": 64)").guesses_normalisation);
  EXPECT_THAT(doubt(with_processor(known + R"("resample": 1)"), "resize"), HasSubstr("resample"));
  EXPECT_THAT(doubt(with_processor(R"("size": 64)"), "mean"), HasSubstr("names no mean"));
  EXPECT_THAT(with_processor(R"("size": )").notes, Contains(HasSubstr("preprocessor_config.json is not used")));
}

TEST_F(CertaintyTest, ResizingIsSureOnlyOfKnownProcessors) {
  struct Row {
    std::string processor, keys;
    ResizeMode mode;
    std::string doubt;
  };
  const std::string cropping = R"("size": {"shortest_edge": 64}, "crop_size": 64, "do_center_crop": true, "resample": 2)";
  for (const Row& row : std::vector<Row>{
           {"ViTImageProcessorFast", R"("size": 64)", ResizeMode::kStretch, "sure"},
           {"CLIPImageProcessor", cropping, ResizeMode::kCrop, "sure"},
           {"CLIPImageProcessor", R"("size": 64, "crop_size": 64)", ResizeMode::kCrop, "sure"},
           {"DeiTFeatureExtractor", R"("size": 64, "crop_size": 64, "resample": 2)", ResizeMode::kStretch, "sure"},
           {"MobileNetV2ImageProcessor", R"("size": 64)", ResizeMode::kCrop, "crop_size"},
           {"ConvNextFeatureExtractor", R"("size": 64)", ResizeMode::kCrop, "sure"},
           {"ConvNextFeatureExtractor", R"("size": 64, "crop_pct": 1)", ResizeMode::kCrop, "sure"},
           {"ViTImageProcessor", cropping, ResizeMode::kCrop, "does not use"},
           {"PoolFormerImageProcessor", cropping + R"(, "crop_pct": 0.9)", ResizeMode::kCrop, "image_processor_type"},
           {"LevitImageProcessor", cropping, ResizeMode::kCrop, "image_processor_type"}}) {
    const Reading reading = with_processor(fmt::format(R"("image_processor_type": "{}", {})", row.processor, row.keys));
    EXPECT_EQ(reading.config.input->resize, row.mode) << row.processor << row.keys;
    EXPECT_THAT(doubt(reading, "resize"), HasSubstr(row.doubt)) << row.processor << row.keys;
  }
  EXPECT_THAT(doubt(with_processor(cropping), "resize"), HasSubstr("names no processor"));
  write("config.json", R"({"model_type": "resnet"})");
  EXPECT_EQ(with_processor(R"("size": 64)").config.input->crop, 0.875);
}

TEST_F(CertaintyTest, RtDetrIsNotKnownByItsFileName) {
  const auto exported = [&](onnx::ModelProto proto, const std::string& head, const std::string& name) {
    test::say(proto, "author", "Ultralytics");
    test::say(proto, "description", "Ultralytics best model trained on /yolo/rtdetr/yard.yaml");
    test::say(proto, "names", "{0: 'cat', 1: 'dog', 2: 'fox'}");
    if (!head.empty()) test::say(proto, "head", head);
    return read(proto, name).value();
  };
  const onnx::ModelProto rtdetr = test::answering({{"output0", {1, 300, 7}, test::rows(300, 3, 1 / 64.0F)}});
  const Reading declared = exported(rtdetr, "RTDETRDecoder", "best.onnx");
  EXPECT_EQ(declared.config.input->resize, ResizeMode::kStretch);
  EXPECT_EQ(doubt(declared, "resize"), "sure");
  const Reading older = exported(rtdetr, "", "best.onnx");
  EXPECT_EQ(older.config.input->resize, ResizeMode::kStretch);
  EXPECT_THAT(doubt(older, "resize"), HasSubstr("RT-DETR"));
  for (const char* head : {"Detect", ""}) {
    const Reading yolo =
        exported(test::answering({{"output0", {1, 7, 84}, test::turned(test::rows(84, 3), 7)}}), head, "not-rtdetr.onnx");
    EXPECT_EQ(yolo.config.input->resize, ResizeMode::kLetterbox);
    EXPECT_EQ(doubt(yolo, "resize"), "sure");
  }
}

TEST_F(CertaintyTest, LeadingArithmeticIsSureOnlyAsAKnownNormalisation) {
  struct Row {
    float factor, shift, mean, std;
    bool is_sure;
  };
  constexpr float kByte = 1 / 255.0F;
  for (const Row& row : std::vector<Row>{{kByte, 0, 0, kByte, true},
                                         {1 / 127.5F, -1, 0, kByte, true},
                                         {1, -117, 0, kByte, true},
                                         {1 / 0.229F, -0.485F / 0.229F, 0, 1, true},
                                         {255, -117, 0, 1, true},
                                         {0.5F, 0.5F, 0.5F, 0.5F, false},          // from -1..1 to 0..1
                                         {0.458F, -0.03F, 0.485F, 0.229F, false},  // GoogLeNet's transform_input
                                         {0.98F, 0.02F, 0.485F, 0.229F, false},    // a folded batch normalisation
                                         {1, 0, 0.485F, 0.229F, false},
                                         {0.017F, 0, 0, kByte, false}}) {
    onnx::ModelProto proto = test::empty_model();
    test::add_input(proto, "input", {1, 3, 64, 64});
    test::add_weight(proto, "factor", {1}, row.factor);
    test::add_weight(proto, "shift", {1}, row.shift);
    test::add_node(proto, "Mul", {"input", "factor"}, {"scaled"});
    test::add_node(proto, "Add", {"scaled", "shift"}, {"shifted"});
    test::add_node(proto, "GlobalAveragePool", {"shifted"}, {"pooled"});
    test::add_node(proto, "Flatten", {"pooled"}, {"logits"});
    test::add_output(proto, "logits", {1, 3});
    const Reading reading = read(proto).value();
    SCOPED_TRACE(fmt::format("{} x + {}", row.factor, row.shift));
    EXPECT_FLOAT_EQ(reading.config.input->mean[0], row.mean);
    EXPECT_FLOAT_EQ(reading.config.input->std[0], row.std);
    EXPECT_EQ(doubt(reading, "mean") == "sure", row.is_sure);
    EXPECT_EQ(reading.guesses_normalisation, !row.is_sure);
  }
}

TEST_F(CertaintyTest, FilesThatContradictTheModelAreNamed) {
  const std::string cropping = R"("size": 224, "do_center_crop": true, "image_mean": 0.5, "image_std": 0.5)";
  EXPECT_THAT(doubt(with_processor(cropping), "mean"), HasSubstr("is for 224 x 224 pixels and the model takes 64 x 64"));
  write("config.json", R"({"model_type": "vit", "id2label": {"0": "a", "1": "b", "2": "c", "3": "d"}})");
  onnx::ModelProto declared = detector();
  test::say_ultralytics(declared, "detect", "{0: 'cat', 1: 'dog'}");
  for (const onnx::ModelProto& proto : {declared, detector()}) {
    const Reading reading = read(proto).value();
    EXPECT_EQ(reading.config.input->resize, ResizeMode::kLetterbox);
    EXPECT_THAT(reading.config.input->mean, Each(0.0F));
    EXPECT_THAT(reading.what, HasSubstr("2 classes"));
    EXPECT_THAT(reading.notes, Contains(HasSubstr("preprocessor_config.json beside the model: not used")));
  }
  EXPECT_THAT(doubt(with_processor(R"("size": 64, "image_mean": 0.5, "image_std": 0.5)"), "mean"),
              HasSubstr("4 labels and the model 3 classes"));
}

TEST_F(CertaintyTest, ProportionsAreNeverKeptByPadding) {
  const Reading fixed = with_processor(R"("size": 800, "max_size": 1333, "do_pad": true, "image_mean": 0.5, "image_std": 0.5)");
  EXPECT_EQ(fixed.config.input->resize, ResizeMode::kStretch);
  EXPECT_THAT(doubt(fixed, "resize"), HasSubstr("aspect ratio"));
}

TEST_F(CertaintyTest, ClassifiersFollowTheirFiles) {
  EXPECT_THAT(doubt(read(classifier()).value(), "steps"), HasSubstr("sigmoid"));
  onnx::ModelProto yolov5 = test::answering({{"logits", {1, 3}, {0.9F, 0.5F, 0.1F}}});
  test::say(yolov5, "stride", "32");
  test::say(yolov5, "names", R"({0: 'a\xa0b', 1: 'it\'s "x"', 2: "o'clock"})");
  const Reading reading = read(yolov5, "birds_embedded.onnx").value();
  EXPECT_FLOAT_EQ(reading.config.input->mean[0], 0.485F);
  EXPECT_EQ(reading.config.output->steps.front().kind, OutputKind::kSoftmax);
  EXPECT_THAT(reading.config.output->labels, ElementsAre("a\u00a0b", "it's \"x\"", "o'clock"));
  onnx::ModelProto broken = classifier();
  test::say(broken, "names", "{1: 'a', 5: 'b'}");
  EXPECT_THAT(read(broken).value().notes, Contains(HasSubstr("`names` in the file is not used")));
  write("config.json", R"({"model_type": "vit", "problem_type": "multi_label_classification"})");
  EXPECT_EQ(read(classifier()).value().config.output->steps.front().kind, OutputKind::kSigmoid);
  const Reading tags = read(test::answering({{"logits", {1, 7}, {3, 3, 3, 3, 3, 3, -9}}})).value();
  EXPECT_EQ(tags.config.output->steps.back(), (OutputStep{.kind = OutputKind::kTopk, .k = 7, .score = 0.05}));
  write("config.json", R"({"model_type": "vit", "problem_type": "regression"})");
  EXPECT_THAT(doubt(read(classifier()).value(), "steps"), HasSubstr("regression"));
}

TEST_F(CertaintyTest, AnEmptyResultDecidesNothing) {
  const std::vector<float> zeros(700);
  EXPECT_THAT(read(test::answering({{"output", {100, 7}, zeros}})).error().message, HasSubstr("a photo"));
  EXPECT_THAT(read(test::answering({{"boxes", {1, 100, 4}, std::vector<float>(400)},
                                    {"scores", {1, 100}, std::vector<float>(100)},
                                    {"classes", {1, 100}, std::vector<float>(100)}}))
                  .error()
                  .message,
              HasSubstr("a photo"));
  onnx::ModelProto declared = test::answering({{"output0", {1, 100, 6}, std::vector<float>(600)}});
  test::say_ultralytics(declared, "detect", "{0: 'cat', 1: 'dog'}");
  const OutputStep step = read(declared).value().config.output->steps.front();
  EXPECT_EQ(step.format, BoxFormat::kDetections);
  EXPECT_FALSE(step.is_relative);
}

TEST_F(CertaintyTest, BoxesOutsideThePictureExplainNothing) {
  EXPECT_THAT(read(test::answering({{"output", {1, 6, 84}, test::turned(test::rows(84, 2, 50), 6)}})).error().message,
              HasSubstr("outside the image"));
}

TEST_F(CertaintyTest, AnOperatorSetMayBeImportedTwiceWithOneVersion) {
  onnx::ModelProto proto = classifier();
  proto.add_opset_import()->set_version(proto.opset_import(0).version());
  EXPECT_EQ(read(proto).value().what, "a classifier of 3 classes");
  proto.mutable_opset_import(1)->set_version(11);
  EXPECT_THAT(read(proto).error().message, HasSubstr("twice, with different versions"));
}

TEST(PythonText, EveryNameComesBack) {
  // A character, and how repr() writes it between single quotes.
  const std::vector<std::pair<std::string, std::string>> kCharacters{
      {"a", "a"}, {"'", "\\'"}, {"\"", "\""},        {"\\", "\\\\"},        {",", ","},          {":", ":"}, {"{", "{"},
      {"]", "]"}, {"#", "#"},   {"\u00a0", "\\xa0"}, {"\u200b", "\\u200b"}, {"\u00e9", "\u00e9"}};
  std::mt19937 random(7);
  for (int round = 0; round < 200; ++round) {
    std::vector<std::string> names(3, "n");
    std::string text = "{";
    for (std::size_t i = 0; i < names.size(); ++i) {
      text += fmt::format("{}{}: 'n", i == 0 ? "" : ", ", i);
      for (auto length = random() % 6; length > 0; --length) {
        const auto& [character, written] = kCharacters[random() % kCharacters.size()];
        names[i] += character;
        text += written;
      }
      text += "'";
    }
    const auto labels = parse_labels(python_as_yaml(text + "}"), "names");
    ASSERT_TRUE(labels) << text << ": " << labels.error().message;
    EXPECT_EQ(*labels, names) << text;
  }
}

}  // namespace
}  // namespace tideline
