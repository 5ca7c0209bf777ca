// Goal: an option with several values leaves the command's own argument its word, wherever the two stand. Method: the same
// command in every order must print the same.
#include <gmock/gmock.h>

#include "command_line.h"
#include "core/tensor/npy.h"

namespace tideline::e2e {
namespace {

using testing::HasSubstr;

class Arguments : public CommandLine {
 protected:
  void SetUp() override {
    CommandLine::SetUp();
    model_ = path("lenet5.onnx");
    ASSERT_EQ(run("zoo lenet5 -o " + model_).exit_code, 0);
    const TensorSpec spec{"", DType::kFloat32, {1, 1, 32, 32}};
    const std::vector<float> numbers(1024, 0.5F);
    input_ = write("digit.npy", *write_npy({&spec, std::as_bytes(std::span(numbers))}));
  }
  // Every one of them, and it must print what the first one does.
  void expect_same(const std::vector<std::string>& orders) const {
    std::string expected;
    for (const std::string& arguments : orders) {
      const Outcome outcome = run(arguments);
      EXPECT_EQ(outcome.exit_code, 0) << arguments << ": " << outcome.err;
      if (expected.empty()) expected = outcome.out;
      EXPECT_EQ(outcome.out, expected) << arguments;
    }
  }
  std::string model_, input_;
};

TEST_F(Arguments, AModelMayStandBehindItsInput) {
  expect_same({"inspect " + model_ + " --input " + input_ + " -o json", "inspect --input " + input_ + " " + model_ + " -o json",
               "inspect -o json --input " + input_ + " " + model_, "inspect --input=" + input_ + " " + model_ + " -o json",
               "inspect --input " + input_ + " -- " + model_ + " -o json",
               "inspect --input input=" + input_ + " " + model_ + " -o json",
               "inspect -q --input " + input_ + " " + model_ + " --cut-width 1 -o json"});
}

TEST_F(Arguments, EveryListLeavesTheModelItsWord) {
  ASSERT_EQ(run("profile --codecs none " + model_ + " --time 0.1s --out " + path("p.json")).exit_code, 0);
  const std::string site = write("site.yaml", kThreeNodes), profile = path("p.json");
  const std::string rest = " --cluster " + site + " -o csv";
  // The model is optional here: with it the plan is the same.
  expect_same({"plan " + model_ + " --profile " + profile + rest, "plan --profile " + profile + " " + model_ + rest,
               "plan --profile camera=" + profile + " gateway=" + profile + " server=" + profile + " " + model_ + rest,
               "plan --profile " + profile + " --load server=0 " + model_ + rest, "plan --profile " + profile + rest});
  expect_same({"plan " + model_ + " --profile " + profile + " --limit latency=10s memory" + rest,
               "plan --profile " + profile + " --limit latency=10s memory " + model_ + rest});
  const Outcome outcome =
      run("local run --links none --profile " + profile + " --input " + input_ + " " + site + " " + model_ + " -n 1 -o json");
  EXPECT_EQ(outcome.exit_code, 0) << outcome.err;
  EXPECT_EQ(run("local run " + site + " --links none --profile " + profile + " --cuts 3,9 " + model_ + " -n 1").exit_code, 0);
}

TEST_F(Arguments, UsageErrorsRepeatNoPassword) {
  const std::string camera = "rtsp://viewer:s3cret@127.0.0.1/live", start = "run " + model_ + " --cluster site.yaml ";
  for (const std::string& words :
       {camera, start + "x " + camera, start + "--requests=" + camera, start + "x " + camera + " -o json"}) {
    const Outcome outcome = run(words);
    EXPECT_EQ(outcome.exit_code, 2) << words;
    EXPECT_THAT(outcome.err, HasSubstr("rtsp://127.0.0.1/live"));
    EXPECT_THAT(outcome.out + outcome.err, testing::Not(HasSubstr("s3cret")));
  }
}

TEST_F(Arguments, ListsKeepWhatIsTheirs) {
  const Outcome twice = run("inspect " + model_ + " --input " + input_ + " " + input_);
  EXPECT_EQ(twice.exit_code, 2);
  EXPECT_THAT(twice.err, HasSubstr("write NAME=FILE for the others"));
  const Outcome made = run("inspect " + model_ + " -o json");
  const std::string first = write("a.json", made.out), second = write("b.json", made.out);
  const Outcome instance = run("schedule --generate real --models " + first + " " + second + " --servers 3 --tasks 4");
  ASSERT_EQ(instance.exit_code, 0) << instance.err;
  EXPECT_EQ(instance.json()["models"].size(), 2U);
}

}  // namespace
}  // namespace tideline::e2e
