// Goal: nodes keep tensors from one request to the next for their own caller alone, and a network whose layers are computed by
// several nodes at once answers as it does on one, with nodes of any speed, and when one is lost. Method: three nodes in one
// process.
#include "runtime/executors/strip_model.h"

#include <cstring>

#include <gmock/gmock.h>

#include "models/engine/probe.h"
#include "models/load/compare.h"
#include "models/load/unsplit.h"
#include "models/model/segment.h"
#include "models/model/test_models.h"
#include "node/daemon/nodes_fixture.h"

namespace tideline {
namespace {

using testing::HasSubstr;

Tensor tensor_of(const std::string& name, const std::vector<float>& values) {
  return {.spec = {.name = name, .dtype = DType::kFloat32, .shape = {static_cast<std::int64_t>(values.size())}},
          .data = Buffer::copy_of(std::as_bytes(std::span(values)))};
}
template <class... Tensors>
std::vector<Tensor> list_of(Tensors... tensors) {
  std::vector<Tensor> list;
  (list.push_back(std::move(tensors)), ...);
  return list;
}
Tensor reference(std::uint64_t number, std::int64_t place, bool is_last) {
  const std::array<std::int64_t, 3> numbers{static_cast<std::int64_t>(number), place, is_last ? 1 : 0};
  return {.spec = wire::KeptInput::spec("kept"), .data = Buffer::copy_of(std::as_bytes(std::span(numbers)))};
}
std::vector<float> floats(const Tensor& tensor) {
  std::vector<float> values(tensor.data.size() / sizeof(float));
  std::memcpy(values.data(), tensor.data.data(), tensor.data.size());
  return values;
}

class KeptInputs : public NodesTest {
 protected:
  struct Small {
    Model model;
    Chain chain;
  };
  Small small(const onnx::ModelProto& proto, const std::vector<Tensor>& inputs) {
    Model model = test::parse(proto).value();
    const Status probed = probe_shapes(*engine_, model, inputs);
    EXPECT_TRUE(probed) << probed.error().message;
    Chain chain = make_chain(model.graph(), model.sha256(), {}).value();
    return {std::move(model), std::move(chain)};
  }
  // "twice" comes home, and "kept" stays.
  Small first() {
    onnx::ModelProto proto = test::empty_model();
    test::add_input(proto, "x", {-1});
    test::add_node(proto, "Add", {"x", "x"}, {"twice"});
    test::add_node(proto, "Neg", {"x"}, {"kept"});
    test::add_output(proto, "twice", {-1});
    test::add_output(proto, "kept", {-1});
    return small(proto, list_of(tensor_of("x", {1, 2})));
  }
  // What is given, and behind it what is kept.
  Small second() {
    onnx::ModelProto proto = test::empty_model();
    test::add_input(proto, "given", {-1});
    test::add_input(proto, "kept", {-1});
    test::add_attribute(test::add_node(proto, "Concat", {"given", "kept"}, {"y"}), "axis", onnx::AttributeProto::INT)->set_i(0);
    test::add_output(proto, "y", {-1});
    return small(proto, list_of(tensor_of("given", {1, 2}), tensor_of("kept", {1, 2})));
  }
  Result<std::uint32_t> deploy_on(ClusterClient& client, const Small& small, const std::string& node, const Staying& staying) {
    Plan plan{.planner = "test", .model_sha256 = small.chain.model_sha256, .chain_sha256 = small.chain.sha256};
    plan.segments = {{.node = node, .first_block = 0, .last_block = small.chain.block_count() - 1}};
    DeployReport report;
    return client.deploy_beside(small.model, small.chain, complete_plan(plan, cluster_).value(), CancelToken(), {}, report,
                                staying);
  }
  static Result<RunAnswer> ask(ClusterClient& client, std::uint32_t plan, const std::vector<Tensor>& inputs) {
    std::vector<TensorView> views;
    for (const Tensor& input : inputs) views.push_back(view(input));
    return client.run(views, {.plan = plan});
  }
};

TEST_F(KeptInputs, AreReadByLaterRequestsOfTheSameCallerUntilTheLast) {
  for (const char* node : {"camera", "server"}) {
    SCOPED_TRACE(node);
    ClusterClient client(*transport_, cluster_);
    const auto keeps = deploy_on(client, first(), node, {.sent = 1});
    ASSERT_TRUE(keeps) << keeps.error().message;
    const auto reads = deploy_on(client, second(), node, {.inputs = 1});
    ASSERT_TRUE(reads) << reads.error().message;
    const std::vector<Tensor> x = list_of(tensor_of("x", {1, 2, 3}));
    const auto kept = ask(client, *keeps, x);
    ASSERT_TRUE(kept) << kept.error().message;
    ASSERT_EQ(kept->outputs.size(), 1u);
    EXPECT_EQ(floats(kept->outputs[0]), (std::vector<float>{2, 4, 6}));
    ASSERT_TRUE(kept->receipt);
    const std::uint64_t number = kept->receipt->number;
    const auto read = [&](ClusterClient& caller, std::uint32_t plan, std::uint64_t answer, std::int64_t place, bool is_last) {
      return ask(caller, plan, list_of(tensor_of("given", {9}), reference(answer, place, is_last)));
    };
    for (const bool is_last : {false, true}) {
      const auto joined = read(client, *reads, number, 0, is_last);
      ASSERT_TRUE(joined) << joined.error().message;
      EXPECT_EQ(floats(joined->outputs[0]), (std::vector<float>{9, -1, -2, -3}));
    }
    const auto nothing = read(client, *reads, 0, 0, false);
    ASSERT_TRUE(nothing) << nothing.error().message;
    EXPECT_EQ(floats(nothing->outputs[0]), (std::vector<float>{9}));
    EXPECT_THAT(read(client, *reads, number, 0, false).error().message, HasSubstr("have expired"));

    const auto again = ask(client, *keeps, x);
    ASSERT_TRUE(again) << again.error().message;
    EXPECT_THAT(read(client, *reads, again->receipt->number, 1, false).error().message, HasSubstr("have expired"));
    ClusterClient other(*transport_, cluster_);
    const auto others = deploy_on(other, second(), node, {.inputs = 1});
    ASSERT_TRUE(others) << others.error().message;
    EXPECT_THAT(read(other, *others, again->receipt->number, 0, false).error().message, HasSubstr("have expired"));
    EXPECT_THAT(ask(client, *reads, list_of(tensor_of("given", {9}), tensor_of("kept", {9}))).error().message,
                HasSubstr("by three numbers"));
  }
}

TEST_F(KeptInputs, OnlyTensorsThatTheSegmentReadsAndThatMayBeEmpty) {
  onnx::ModelProto proto = test::empty_model();
  test::add_input(proto, "given", {2});
  test::add_input(proto, "kept", {2});
  test::add_node(proto, "Add", {"given", "kept"}, {"sum"});
  test::add_output(proto, "sum", {2});
  const Small sum = small(proto, list_of(tensor_of("given", {1, 2}), tensor_of("kept", {1, 2})));
  ClusterClient client(*transport_, cluster_);
  const auto reads = deploy_on(client, sum, "camera", {.inputs = 1});
  ASSERT_TRUE(reads) << reads.error().message;
  const auto refused = ask(client, *reads, list_of(tensor_of("given", {1, 2}), reference(0, 0, false)));
  ASSERT_FALSE(refused);
  EXPECT_THAT(refused.error().message, HasSubstr("'kept' has a fixed size and cannot be empty"));

  wire::ProgramStage stage{.id = 0, .inputs = {"given", "kept", "more"}, .outputs = {"sum"}};
  stage.segment = extract_segment(sum.model, sum.chain, 0, sum.chain.block_count() - 1).value().hash;
  stage.kept_inputs = 1;
  const auto installed = (*client.peer(0))->install(wire::InstallProgram{9, {stage}}, deadline_in(std::chrono::seconds(20)), {});
  ASSERT_FALSE(installed);
  EXPECT_THAT(installed.error().message, HasSubstr("it does not read 'more'"));
}

TEST_F(KeptInputs, AnOldNodeIsNamed) {
  const OldNode old(*transport_, wire::Hello().capabilities & ~std::uint64_t{wire::kCapRecalls});
  const Cluster cluster = old.in_place_of_the_first(cluster_);
  ClusterClient client(*transport_, cluster);
  cluster_ = cluster;
  const auto refused = deploy_on(client, second(), "old", {.inputs = 1});
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kUnsupported);
  EXPECT_THAT(refused.error().message, HasSubstr("'old' is too old to retain tensors between requests; update it"));
}

class StripNodes : public NodesTest {
 protected:
  void change(NodeOptions& options) override {
    if (options.name == "gateway") options.slowdown = 4;
  }
  void expect_same(const std::vector<Tensor>& outputs) const {
    ASSERT_EQ(outputs.size(), reference_.size());
    for (std::size_t i = 0; i < outputs.size(); ++i) {
      EXPECT_EQ(outputs[i].spec, reference_[i].spec);
      const Difference difference = compare(reference_[i], outputs[i]);
      EXPECT_TRUE(difference.is_within_tolerance) << difference.relative;
    }
  }
  void load(const std::string& name) {
    auto loaded = load_model_bytes(*zoo_model(name, 1), name, {}, {});
    ASSERT_TRUE(loaded) << loaded.error().message;
    loaded_ = std::make_unique<LoadedModel>(std::move(*loaded));
    reference_ = Unsplit::load(*loaded_)->run(loaded_->sample, {}).value();
  }

  std::unique_ptr<LoadedModel> loaded_;
  std::vector<Tensor> reference_;
};

TEST_F(StripNodes, AnswerAsOneWhateverTheirSpeed) {
  for (const char* name : {"lenet5", "mobilenet-v2"}) {
    SCOPED_TRACE(name);
    load(name);
    const auto strips = StripModel::open(*loaded_, cluster_, *transport_, {}, {});
    ASSERT_TRUE(strips) << strips.error().message;
    for (int picture = 0; picture < 3; ++picture) {
      const auto answer = (*strips)->run(loaded_->sample, deadline_in(std::chrono::seconds(60)), {});
      ASSERT_TRUE(answer) << answer.error().message;
      expect_same(answer->outputs);
      EXPECT_EQ(answer->begun_again, 0u);
      std::int64_t lines = 0;
      for (const StripModel::Share& share : answer->shares) lines += share.lines;
      const StripPart& part = (*strips)->part();
      EXPECT_EQ(lines, part.tensors.front().spec.shape[part.axis]);
    }
  }
}

TEST_F(StripNodes, ALostNodeIsNamedAndComesBack) {
  load("squeezenet");
  const auto strips = StripModel::open(*loaded_, cluster_, *transport_, {.nodes = {"camera", "gateway"}}, {});
  ASSERT_TRUE(strips) << strips.error().message;
  const auto ask = [&] {
    auto answer = (*strips)->run(loaded_->sample, deadline_in(std::chrono::seconds(60)), {});
    EXPECT_TRUE(answer) << answer.error().message;
    if (answer) expect_same(answer->outputs);
    return answer ? std::move(*answer) : StripModel::Answer{};
  };
  ASSERT_EQ(ask().shares.size(), 2u);
  nodes_[1].reset();
  const StripModel::Answer without = ask();
  ASSERT_EQ(without.shares.size(), 2u);
  EXPECT_EQ(without.begun_again, 1u);
  EXPECT_EQ(without.shares[1].lines, 0);
  EXPECT_THAT(without.shares[1].failure, HasSubstr("gateway"));
  start(1);
  EXPECT_TRUE(soon([&] { return ask().shares[1].lines > 0; }));
  nodes_[0].reset();
  const auto nobody = (*strips)->run(loaded_->sample, deadline_in(std::chrono::seconds(60)), {});
  ASSERT_FALSE(nobody);
  EXPECT_THAT(nobody.error().message, HasSubstr("[strips] no node is left"));
}

}  // namespace
}  // namespace tideline
