// Goal: scores are found whatever stands between them and the answer. Method: the same two scores behind every tail.
#include "models/model/logits.h"

#include <gtest/gtest.h>

#include "models/model/model.h"
#include "models/model/test_models.h"

namespace tideline {
namespace {

using namespace test;

// x -> Relu -> scores -> the ops of `tail`, one after the other.
std::string found(const Names& tail) {
  onnx::ModelProto proto = empty_model();
  add_input(proto, "x");
  add_node(proto, "Relu", {"x"}, {"scores"});
  std::string last = "scores";
  for (std::size_t i = 0; i < tail.size(); ++i) {
    const std::string next = "t" + std::to_string(i);
    Names inputs{last};
    if (tail[i] == "Reshape" || tail[i] == "QuantizeLinear" || tail[i] == "Mul") inputs.push_back("second" + std::to_string(i));
    if (inputs.size() == 2) add_weight(proto, inputs[1]);
    add_node(proto, tail[i], inputs, {next});
    last = next;
  }
  add_output(proto, last);
  const auto model = Model::parse(proto.SerializeAsString(), "m", "");
  EXPECT_TRUE(model) << model.error().message;
  const Graph& graph = model->graph();
  const Logits logits = find_logits(graph, graph.outputs.front());
  EXPECT_EQ(logits.made_answer == kNoOp, logits.tensor == graph.outputs.front());
  return graph.tensor(logits.tensor).spec.name;
}

TEST(Logits, AreBehindWhateverMovesNumbers) {
  for (const char* end : {"Softmax", "LogSoftmax", "Sigmoid", "ArgMax", "QuantizeLinear"}) {
    SCOPED_TRACE(end);
    EXPECT_EQ(found({end}), "scores");
    for (const char* move : {"Identity", "Reshape", "Flatten", "Squeeze", "Transpose", "Cast", "Dropout"}) {
      EXPECT_EQ(found({end, move}), "scores") << move;
      EXPECT_EQ(found({end, move, "Identity", move}), "scores") << move;
    }
  }
  EXPECT_EQ(found({"Softmax", "ArgMax", "Cast"}), "scores");
}

TEST(Logits, AreTheOutputWhereNothingMadeAnAnswerOfThem) {
  EXPECT_EQ(found({}), "scores");
  EXPECT_EQ(found({"Identity", "Flatten"}), "t1");
  EXPECT_EQ(found({"Softmax", "Mul"}), "t1");  // no longer probabilities
  EXPECT_EQ(found({"Softmax", "Relu", "ArgMax"}), "t1");
  // The first Softmax is part of the model when there is a second one.
  EXPECT_EQ(found({"Softmax", "Softmax"}), "t0");
}

}  // namespace
}  // namespace tideline
