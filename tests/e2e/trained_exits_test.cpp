// Goal: a trained classifier gets an exit, and `evaluate --exits` says what leaves by it. Method: the real binaries; the rule of
// BranchyNet and its kin in code of its own over the outputs that the engine gives for each sample alone.
#include <cmath>

#include <gmock/gmock.h>
#include <onnx/onnx_pb.h>

#include "models/engine/engine.h"
#include "train_fixture.h"

namespace tideline::e2e {
namespace {

using nlohmann::json;
using testing::HasSubstr;

class TrainedExits : public Train {
 protected:
  // Into `out`; what the command says.
  json add_exit(const std::string& out, const std::string& more) const {
    const std::string file = job("job.yaml", "{name: single, batch: 24}", 1, 200);
    const Outcome outcome = run("train " + file + " --add-exit r --out " + path(out) + " -o json " + more);
    EXPECT_EQ(outcome.exit_code, 0) << outcome.err;
    return outcome.json();
  }
  onnx::ModelProto model_in(const std::string& file) const {
    onnx::ModelProto model;
    EXPECT_TRUE(model.ParseFromString(slurp(path(file))));
    return model;
  }
  static std::string weights_of(const onnx::ModelProto& model, const std::string& name) {
    for (const onnx::TensorProto& weight : model.graph().initializer())
      if (weight.name() == name) return weight.SerializeAsString();
    return "none";
  }
};

TEST_F(TrainedExits, AHeadIsTrainedAndTheTrunkStaysAsItWas) {
  const json added = add_exit("with-exit", "");
  EXPECT_EQ(added["exit"], "exit1");
  EXPECT_GT(added["exits"][0]["accuracy"], 0.6) << added;  // a third by chance
  const onnx::ModelProto before = model_in("m.onnx"), after = model_in("with-exit/model.onnx");
  for (const char* weight : {"a", "b", "c"}) EXPECT_EQ(weights_of(after, weight), weights_of(before, weight));
  EXPECT_EQ(after.graph().output_size(), 2);
  const std::string evaluate = "evaluate " + path("with-exit/model.onnx") + " --config " + path("with-exit/model.yaml") +
                               " --data npy:" + path("data") + " -o json";
  EXPECT_EQ(run(evaluate + " --exit exit1").json()["accuracy"], added["exits"][0]["accuracy"]);
  EXPECT_EQ(run(evaluate).json()["accuracy"], added["accuracy"]);
}

TEST_F(TrainedExits, JointlyTheWholeModelLearns) {
  const json added = add_exit("joint", "--joint 0.5");
  EXPECT_NE(weights_of(model_in("joint/model.onnx"), "a"), weights_of(model_in("m.onnx"), "a"));
  EXPECT_GT(added["accuracy"], 0.6) << added;
  EXPECT_GT(added["exits"][0]["accuracy"], 0.6) << added;
}

// Of each sample: its probabilities at the exit and at the end.
std::vector<std::array<std::vector<double>, 2>> saved_outputs(const std::string& onnx, const std::vector<float>& x) {
  const auto engine = make_engine({.threads = 1});
  const auto session = (*engine)->load_onnx(onnx, {});
  EXPECT_TRUE(session) << session.error().message;
  std::vector<std::array<std::vector<double>, 2>> all;
  const TensorSpec spec{"x", DType::kFloat32, {1, kInputs}};
  for (std::size_t first = 0; first < x.size(); first += kInputs) {
    const TensorView input{&spec, std::as_bytes(std::span(x).subspan(first, kInputs))};
    std::vector<RunOutput> outputs(2);
    EXPECT_TRUE((*session)->run({&input, 1}, outputs, {}));
    all.emplace_back();
    for (std::size_t k = 0; k < 2; ++k) {
      const auto* const p = reinterpret_cast<const float*>(outputs[k].bytes.data());
      all.back()[(*session)->outputs()[k].name == "exit1" ? 0 : 1].assign(p, p + kClasses);
    }
  }
  return all;
}

bool is_sure(const std::string& by, const std::vector<double>& answer, double threshold) {
  std::vector<double> sorted = answer;
  std::sort(sorted.rbegin(), sorted.rend());
  if (by == "probability") return sorted[0] >= threshold;
  if (by == "margin") return sorted[0] - sorted[1] >= threshold;
  double bits = 0;
  for (const double p : answer) bits -= p > 0 ? p * std::log2(p) : 0;
  return bits / std::log2(static_cast<double>(answer.size())) <= threshold;
}

TEST_F(TrainedExits, TheyLetOutWhatTheRuleLetsOutOfSavedOutputs) {
  add_exit("with-exit", "");
  const Tensor x = *parse_npy(slurp(path("data/x.npy")), "x");
  const auto* const numbers = reinterpret_cast<const float*>(x.data.data());
  const auto outputs = saved_outputs(slurp(path("with-exit/model.onnx")), {numbers, numbers + kSamples * kInputs});
  std::ofstream(path("with-exit/model.yaml"), std::ios::app) << "gates:\n  - {exit: exit1, margin: 0.3}\n";
  const std::string evaluate = "evaluate " + path("with-exit/model.onnx") + " --config " + path("with-exit/model.yaml") +
                               " --data npy:" + path("data") + " --exits ";
  const auto expect_rule = [&](const std::string& by, const json& row, double threshold) {
    SCOPED_TRACE(by + " " + std::to_string(threshold));
    std::size_t left = 0, right = 0;
    for (std::size_t i = 0; i < outputs.size(); ++i) {
      const bool leaves = is_sure(by, outputs[i][0], threshold);
      const std::vector<double>& answer = outputs[i][leaves ? 0 : 1];
      left += leaves ? 1 : 0;
      right += static_cast<std::size_t>(std::max_element(answer.begin(), answer.end()) - answer.begin()) == i % kClasses ? 1 : 0;
    }
    EXPECT_DOUBLE_EQ(row["exits"][0]["left"]["value"], static_cast<double>(left) / kSamples);
    EXPECT_DOUBLE_EQ(row["accuracy"]["value"], static_cast<double>(right) / kSamples);
    EXPECT_NEAR(row["exits"][0]["bytes"], (1 - static_cast<double>(left) / kSamples) * kHidden * sizeof(float), 1e-9);
    EXPECT_LE(row["accuracy"]["low"], row["accuracy"]["value"]);
    EXPECT_GE(row["accuracy"]["high"], row["accuracy"]["value"]);
  };
  for (const std::string by : {"entropy", "margin", "probability"}) {
    const Outcome outcome = run(evaluate + "-o json --by " + by);
    ASSERT_EQ(outcome.exit_code, 0) << outcome.err;
    const json result = outcome.json();
    EXPECT_GT(result["thresholds"].size(), 10U);
    for (const json& row : result["thresholds"]) expect_rule(by, row, row["threshold"]);
    expect_rule("margin", result["gates"], 0.3);
  }
  const Outcome page = run(evaluate + "--svg " + path("exits.svg") + " --report " + path("exits.html"));
  EXPECT_EQ(page.exit_code, 0) << page.err;
  EXPECT_THAT(page.out, HasSubstr("exit rate at exit1"));
  EXPECT_THAT(slurp(path("exits.svg")), HasSubstr("<svg"));
  EXPECT_THAT(text_of_page(path("exits.html")), HasSubstr("exit rate at exit1"));
}

TEST_F(TrainedExits, SlipsAreOneSentence) {
  const std::string file = job("job.yaml", "{name: single}", 1, 1);
  const auto says = [&](const std::string& arguments, const std::string& what) {
    const Outcome outcome = run(arguments);
    EXPECT_EQ(outcome.exit_code, 3) << outcome.err;
    EXPECT_THAT(outcome.err, HasSubstr(what));
    EXPECT_EQ(std::count(outcome.err.begin(), outcome.err.end(), '\n'), 1) << outcome.err;
  };
  says("train " + file + " --add-exit nowhere --out " + path("out"), "no cut 'nowhere'; an exit can be added after: ");
  says("train " + file + " --joint 1 --out " + path("out"), "--joint needs --add-exit");
  says("evaluate " + path("m.onnx") + " --data npy:" + path("data") + " --exits", "with --config model.yaml");
  says("evaluate " + path("m.onnx") + " --data npy:" + path("data") + " --svg x.svg", "need --exits");
}

}  // namespace
}  // namespace tideline::e2e
