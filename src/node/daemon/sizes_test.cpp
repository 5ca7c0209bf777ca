// Goal: what is large in number or size goes through a node, or is refused with its reason while the node goes on.
// Method: a language model's caches by hand, three nodes in one process, a caller that speaks the protocol, and an old node.
#include <cstring>

#include "models/engine/test_models.h"
#include "models/load/compare.h"
#include "models/load/inputs.h"
#include "models/load/unsplit.h"
#include "node/daemon/nodes_fixture.h"

namespace tideline {
namespace {

// So many layers, each with a cache that comes in and goes out longer.
std::string with_caches(int layers) {
  onnx::ModelProto model = test::empty_model();
  onnx::GraphProto& graph = *model.mutable_graph();
  test::add_value(graph.add_input(), "x", onnx::TensorProto::FLOAT, {1, 1, 4});
  test::add_value(graph.add_output(), "y", onnx::TensorProto::FLOAT, {1, 1, 4});
  std::string last = "x";
  for (int i = 0; i < layers; ++i) {
    const std::string number = std::to_string(i);
    test::add_value(graph.add_input(), "past." + number, onnx::TensorProto::FLOAT, {1, 2, 4});
    test::add_value(graph.add_output(), "present." + number, onnx::TensorProto::FLOAT, {1, 3, 4});
    onnx::AttributeProto& axis =
        *test::add_node(&graph, "Concat", {"past." + number, last}, {"present." + number})->add_attribute();
    axis.set_name("axis");
    axis.set_type(onnx::AttributeProto::INT);
    axis.set_i(1);
    const std::string next = i + 1 == layers ? "y" : "t" + number;
    test::add_node(&graph, "Tanh", {last}, {next});
    last = next;
  }
  return model.SerializeAsString();
}

TEST_F(NodesTest, AsManyTensorsAsALanguageModelHas) {
  constexpr int kLayers = 200;
  auto loaded = load_model_bytes(with_caches(kLayers), "caches", {}, {});
  ASSERT_TRUE(loaded) << loaded.error().message;
  ASSERT_EQ(loaded->chain.cuts[0].tensors.size(), kLayers + 1U);
  Plan plan{.planner = "test", .model_sha256 = loaded->model.sha256(), .chain_sha256 = loaded->chain.sha256};
  plan.segments = {{.node = "gateway", .first_block = 0, .last_block = loaded->chain.block_count() - 1}};
  ClusterClient client(*transport_, cluster_);
  const auto deployed = client.deploy(loaded->model, loaded->chain, plan, CancelToken(), {});
  ASSERT_TRUE(deployed) << deployed.error().message;
  const auto answer = client.run(loaded->sample_views(), {});
  ASSERT_TRUE(answer) << answer.error().message;
  const auto expected = Unsplit::load(*loaded)->run(loaded->sample, {});
  ASSERT_TRUE(expected);
  ASSERT_EQ(answer->outputs.size(), kLayers + 1U);
  for (std::size_t i = 0; i < expected->size(); ++i) EXPECT_TRUE(compare((*expected)[i], answer->outputs[i]).is_identical) << i;
}

class SmallNodes : public NodesTest {
 protected:
  void change(NodeOptions& options) override { options.buffers_bytes = 4 << 20; }
};

TEST_F(SmallNodes, ARequestThatNeedsMoreThanThereIsIsRefusedAndTheNodeGoesOn) {
  RawCaller caller(*transport_, options_[0].listen, wire::ConnectionKind::kData, wire::random_session_id());
  ASSERT_TRUE(caller.ask<wire::ProgramInstalled>(1, wire::InstallProgram{1, {{.id = 0, .inputs = {"x"}, .outputs = {"x"}}}}));
  std::uint64_t id = 2;
  for (const std::int64_t size : {1 << 20, 8 << 20, 1 << 20, 3 << 20}) {
    const std::vector<std::byte> bytes(static_cast<std::size_t>(size), std::byte{7});
    const std::span<const std::byte> payload[] = {bytes};
    const std::int64_t shape[] = {size};
    wire::Run run{.epoch = 1, .stage = 0, .deadline_us = 60'000'000, .tensors = {*wire::wire_tensor(0, DType::kUint8, shape)}};
    ASSERT_TRUE(caller.send(id++, run, payload));
    const auto answer = caller.receive<wire::RunResult>();
    if (size < 4 << 20) {
      EXPECT_TRUE(answer) << size << ": " << answer.error().message;
    } else {
      ASSERT_FALSE(answer);
      EXPECT_EQ(answer.error().code, ErrorCode::kOverloaded) << answer.error().message;
    }
  }
  EXPECT_TRUE(soon([&] { return nodes_[0]->buffer_figures().in_use == 0; }));
}

}  // namespace
}  // namespace tideline
