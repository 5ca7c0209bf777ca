// Goal: the commands of docs/guides/less-work.md lead from a large model to a small one in front of it, which answers easy
// pictures by itself. Method: the real binaries; pictures of three colours made here; what the small model must decide is worked
// out from the probabilities that it gives for each picture alone.
#include <gmock/gmock.h>

#include "picture_training.h"

namespace tideline::e2e {
namespace {

using testing::HasSubstr;

constexpr const char* kSection = "{size: [8, 8], mean: [0.4, 0.4, 0.4], std: [0.2, 0.2, 0.2]}";

class FilterModelCli : public TrainPictures {
 protected:
  void SetUp() override {
    TrainPictures::SetUp();
    write("small.onnx", picture_model());
    write("cluster.yaml", kThreeNodes);
    write_photos("photos", 20, 1);
    write_photos("held", 8, 2);
    // One folder, as a camera leaves it.
    std::filesystem::create_directories(path("camera"));
    for (const char* colour : {"red", "green", "blue"})
      for (int i = 0; i < 8; ++i)
        std::filesystem::copy_file(path(fmt::format("held/{}/{}.jpg", colour, i)),
                                   path(fmt::format("camera/{}{}.jpg", colour, i)));
  }
  // The trained model's file.
  std::string train(const std::string& out, const std::string& data, const std::string& more) const {
    const std::string job =
        write(out + ".yaml", fmt::format("version: 1\nmodel: small.onnx\ndata: {{train: images:{}, input: {}}}\n"
                                         "workers: 1\nstrategy: {{name: single, batch: 8}}\n"
                                         "optimiser: {{name: sgd, rate: 0.05}}\nrounds: 60\nseed: 1\n"
                                         "start: random\n{}",
                                         data, kSection, more));
    const Outcome trained = run("train " + job + " --out " + path(out));
    EXPECT_EQ(trained.exit_code, 0) << trained.err;
    return path(out + "/trained.onnx");
  }
  Outcome local(const std::string& model, const std::string& yaml, const std::string& rest) const {
    return run("local run " + path("cluster.yaml") + " " + model + " --config " + write("model.yaml", yaml) +
               " --links none --cuts 0,0 --warmup 1 -n 24 --quiet -o json --input " + path("camera") + " " + rest);
  }
  // Of each picture: the probabilities that a model gives.
  std::map<std::string, std::vector<float>> probabilities(const std::string& model) const {
    const Outcome outcome = local(model, fmt::format("input: {}\n", kSection), "--save-output " + path("alone"));
    EXPECT_EQ(outcome.exit_code, 0) << outcome.err;
    std::map<std::string, std::vector<float>> all;
    for (const auto& entry : std::filesystem::directory_iterator(path("alone"))) {
      const auto tensor = parse_npy(slurp(entry.path().string() + "/output0.npy"), "x");
      const auto* numbers = reinterpret_cast<const float*>(tensor->data.data());
      all[entry.path().filename().string()] = {numbers, numbers + kClasses};
    }
    return all;
  }
};

// Green is what is looked for: class 1 of blue, green, red.
TEST_F(FilterModelCli, ATaughtModelAnswersWhereItIsSure) {
  const std::string large = train("large", "photos", "");
  const std::string small = train("taught", "photos", "teacher: {model: large/trained.onnx, weight: 1}\n");
  const auto alone = probabilities(small);
  ASSERT_EQ(alone.size(), 24u);
  std::vector<float> sorted;
  for (const auto& [name, p] : alone) sorted.push_back(p[1]);
  std::sort(sorted.begin(), sorted.end());
  const float no = (sorted[7] + sorted[8]) / 2, yes = (sorted[18] + sorted[19]) / 2;
  const std::string gate = fmt::format("gates: [{{filter: taught/trained.onnx, class: 1, no: {}, yes: {}", no, yes);
  const std::string input = fmt::format("input: {}\n", kSection);
  const Outcome outcome = local(large, input + gate + "}]\n", "--verify --save-output " + path("seen"));
  ASSERT_EQ(outcome.exit_code, 0) << outcome.err << outcome.out;
  const nlohmann::json counted = outcome.json()["gates"][0];
  EXPECT_EQ(counted["gate"], "filter taught/trained.onnx");
  EXPECT_EQ(counted["seen"], 24);
  EXPECT_EQ(counted["answered"], 8 + 5);
  EXPECT_EQ(counted["checked"], 8 + 5);
  EXPECT_LE(counted["missed"], counted["wrong"]);
  EXPECT_GT(counted["bytes_saved"], 0);
  for (const auto& [name, p] : alone) {
    const std::string saved = slurp(path("seen/" + name + "/answer.json"));
    const bool is_sure = p[1] <= no || p[1] >= yes;
    EXPECT_EQ(nlohmann::json::parse(saved).value("gate", ""), is_sure ? "filter taught/trained.onnx" : "") << name;
    if (is_sure) {
      EXPECT_EQ(slurp(path("seen/" + name + "/output0.npy")), slurp(path("alone/" + name + "/output0.npy")));
    }
  }
  // Half of its answers are computed all the same.
  const nlohmann::json half = local(large, input + gate + ", check: 0.5}]\n", "").json()["gates"][0];
  EXPECT_EQ(half["answered"].get<int>() + half["checked"].get<int>(), 13);
  EXPECT_NEAR(half["checked"].get<int>(), 6.5, 1.5);

  const auto refused = [&](const std::string& gates, const std::string& sentence) {
    const Outcome wrong = local(large, input + "gates: [" + gates + "]\n", "");
    EXPECT_EQ(wrong.exit_code, 3) << wrong.out;
    EXPECT_THAT(wrong.err, HasSubstr(sentence));
    EXPECT_EQ(std::count(wrong.err.begin(), wrong.err.end(), '\n'), 1) << wrong.err;
  };
  refused("{filter: taught/trained.onnx, no: 0.1, class: 3}", "class 3 is out of range for a model with 3 class scores");
  refused("{filter: gone.onnx, no: 0.1}", "gone.onnx");
}

// Red things. What the detector found sorts the pictures; the small model learns from the folders.
TEST_F(FilterModelCli, PicturesWithoutAnythingDoNotReachTheDetector) {
  write("detector.onnx", red_detector());
  const std::string yaml =
      fmt::format("input: {}\noutput: {{steps: [{{boxes: {{format: detections, score: 0.5}}}}]}}\n", kSection);
  ASSERT_EQ(local(path("detector.onnx"), yaml, "--save-output " + path("answers")).exit_code, 0);
  const std::string sorting = "cd " + path("") + R"sh( && mkdir -p taught/no taught/yes && for answer in answers/*/answer.json; do
  photo=$(basename "$(dirname "$answer")")
  if grep -q '"score"' "$answer"; then cp "camera/$photo" taught/yes; else cp "camera/$photo" taught/no; fi
done)sh";
  ASSERT_EQ(std::system(sorting.c_str()), 0);
  const auto count = [&](const std::string& folder) {
    return std::distance(std::filesystem::directory_iterator(path(folder)), std::filesystem::directory_iterator());
  };
  ASSERT_EQ(count("taught/yes"), 8);
  ASSERT_EQ(count("taught/no"), 16);
  train("seen", "taught", "");
  const Outcome outcome = local(path("detector.onnx"), yaml + "gates: [{filter: seen/trained.onnx, no: 0.2}]\n",
                                "--verify --save-output " + path("seen"));
  ASSERT_EQ(outcome.exit_code, 0) << outcome.err << outcome.out;
  const nlohmann::json counted = outcome.json()["gates"][0];
  EXPECT_GE(counted["answered"], 12) << counted;
  EXPECT_EQ(counted["checked"], counted["answered"]);
  EXPECT_EQ(counted["missed"], 0);
  // One that always says no misses every red thing, and is seen to.
  const nlohmann::json blind =
      local(path("detector.onnx"), yaml + "gates: [{filter: seen/trained.onnx, no: 1, check: 1}]\n", "").json()["gates"][0];
  EXPECT_EQ(blind["answered"], 0);
  EXPECT_EQ(blind["checked"], 24);
  EXPECT_EQ(blind["wrong"], 8);
  EXPECT_EQ(blind["missed"], 8);
  const nlohmann::json nothing = nlohmann::json::parse(slurp(path("seen/blue0.jpg/answer.json")));
  EXPECT_EQ(nothing["gate"], "filter seen/trained.onnx");
  EXPECT_TRUE(nothing["boxes"].empty());
  EXPECT_EQ(nlohmann::json::parse(slurp(path("seen/red0.jpg/answer.json")))["boxes"].size(), 1u);
  const Outcome wrong = local(path("detector.onnx"), yaml + "gates: [{filter: seen/trained.onnx, no: 0.2, yes: 0.9}]\n", "");
  EXPECT_EQ(wrong.exit_code, 3);
  EXPECT_THAT(wrong.err, HasSubstr("a filter cannot produce boxes"));
}

}  // namespace
}  // namespace tideline::e2e
