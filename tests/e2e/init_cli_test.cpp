// Goal: a person with a model and a photo has an answer on the photo, and no model.yaml to write. Method: the real binary on
// small models with known answers.
#include <gmock/gmock.h>

#include "command_line.h"
#include "models/autoconfig/test_answers.h"
#include "text_picture.h"

namespace tideline::e2e {
namespace {

using testing::HasSubstr;
using testing::Not;

class Init : public CommandLine {
 protected:
  void SetUp() override {
    CommandLine::SetUp();
    write("photo.jpg", jpeg_of(pixels_of_text(), kWidth, kHeight));
    // One box among many places: the centre and size of a picture of 64 pixels.
    std::vector<float> places = test::rows(84, 2, 0.5F);
    const std::vector<float> box{32, 32, 16, 12, 0.02F, 0.9F};
    std::copy(box.begin(), box.end(), places.begin() + std::ptrdiff_t{5} * 6);
    onnx::ModelProto proto = test::answering({{"output0", {1, 6, 84}, test::turned(places, 6)}});
    test::say_ultralytics(proto, "detect", "{0: 'cat', 1: 'dog'}");
    write("yard.onnx", proto.SerializeAsString());
  }
};

TEST_F(Init, WritesTheConfigurationAndTheAnswer) {
  const std::string command = "init " + path("yard.onnx") + " --input " + path("photo.jpg") + " --picture " + path("found.jpg");
  const Outcome first = run(command);
  ASSERT_EQ(first.exit_code, 0) << first.err;
  EXPECT_THAT(first.out, HasSubstr("1 x dog"));
  EXPECT_THAT(slurp(path("found.jpg")), testing::StartsWith("\xff\xd8"));
  EXPECT_EQ(run("config validate " + path("yard.yaml")).exit_code, 0);
  write("yard.yaml", "mine");
  const Outcome second = run(command);
  EXPECT_EQ(second.exit_code, 3);
  EXPECT_THAT(second.err, HasSubstr("--force"));
  EXPECT_EQ(slurp(path("yard.yaml")), "mine");
  const Outcome forced = run(command + " --force -o json");
  ASSERT_EQ(forced.exit_code, 0) << forced.err;
  EXPECT_EQ(forced.json()["answer"]["boxes"][0]["label"], "dog");
  EXPECT_EQ(forced.json()["settings"][0]["sure"], true);
}

TEST_F(Init, CountsWhatIsRightInALabelledFolder) {
  std::filesystem::create_directories(path("truth/images"));
  std::filesystem::create_directories(path("truth/labels"));
  std::filesystem::copy(path("photo.jpg"), path("truth/images/1.jpg"));
  // The letterbox of 800 x 600 pixels has 48 of the 64 rows.
  write("truth/labels/1.txt", "1 0.5 0.5 0.25 0.25\n0 0.1 0.1 0.1 0.1\n");
  const Outcome outcome = run("init " + path("yard.onnx") + " --data " + path("truth") + " -o json");
  ASSERT_EQ(outcome.exit_code, 0) << outcome.err;
  const nlohmann::json trial = outcome.json()["trials"][0];
  EXPECT_EQ(trial["right"], 1);
  EXPECT_EQ(trial["of"], 2);
  EXPECT_EQ(trial["wrong"], 0);
}

TEST_F(Init, AGuessedNormalisationGivesNoResults) {
  write("door.onnx", test::answering({{"logits", {1, 2}, {3, 1}}}).SerializeAsString());
  const std::string arguments = path("door.onnx") + " --input " + path("photo.jpg");
  const Outcome refused = run("run " + arguments + " -n 1");
  EXPECT_EQ(refused.exit_code, 3);
  EXPECT_THAT(refused.err, HasSubstr("tideline init '" + path("door.onnx") + "' --data DIR"));
  EXPECT_EQ(run("inspect " + arguments).exit_code, 0);
  EXPECT_EQ(run("profile " + arguments + " --time 0.1 --out " + path("door.json")).exit_code, 0);
  EXPECT_EQ(run("plan " + arguments + " --profile-time 0.1 --bandwidth 5Mbit/s").exit_code, 0);
  EXPECT_THAT(run("init " + path("door.onnx")).err, HasSubstr("`mean` and `std` are a guess"));
  EXPECT_EQ(run("run " + arguments + " -n 1").exit_code, 0);
}

TEST_F(Init, RunNeedsNoConfigurationForPictures) {
  const Outcome outcome =
      run("local run " + source_ + "/examples/clusters/demo.yaml " + path("yard.onnx") + " --input " + path("photo.jpg") +
          " --links none -n 1 --warmup 0 --profile-time 0.1 --save-output " + path("answers"));
  ASSERT_EQ(outcome.exit_code, 0) << outcome.err;
  EXPECT_THAT(outcome.err, HasSubstr("no model.yaml given: treating yard.onnx as a detector of 2 classes"));
  EXPECT_THAT(slurp(path("answers/answer.json")), HasSubstr("\"dog\""));
  // What needs none goes on without.
  EXPECT_THAT(run("inspect " + path("yard.onnx")).err, Not(HasSubstr("model.yaml")));
}

}  // namespace
}  // namespace tideline::e2e
