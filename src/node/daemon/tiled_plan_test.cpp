// Goal: nodes keep tensors from one request to the next for their own caller alone, and a network in tiles or strips
// gives the results of the whole, with nodes of any speed, and while nodes fail and return. Method: three nodes in one
// process.
#include <cstring>

#include <gmock/gmock.h>

#include "models/engine/probe.h"
#include "models/load/compare.h"
#include "models/load/unsplit.h"
#include "models/model/segment.h"
#include "models/model/test_models.h"
#include "node/daemon/nodes_fixture.h"
#include "planning/choose/tile_offer.h"
#include "planning/plan/tiling.h"
#include "runtime/executors/tiling_executor.h"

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
  const auto installed =
      (*client.peer(0))->install(wire::InstallProgram{9, {stage}}, uncancellable(deadline_in(std::chrono::seconds(20))), {});
  ASSERT_FALSE(installed);
  EXPECT_THAT(installed.error().message, HasSubstr("it does not read 'more'"));
}

// The parameter: strips, or tiles.
class TiledPlan : public NodesTest, public testing::WithParamInterface<bool> {
 protected:
  void change(NodeOptions& options) override {
    if (options.name == "gateway") options.slowdown = 2;
  }
  void load(const std::string& onnx, const ModelArguments& arguments = {}) {
    auto loaded = load_model_bytes(onnx, "model", arguments, {});
    ASSERT_TRUE(loaded) << loaded.error().message;
    loaded_ = std::make_unique<LoadedModel>(std::move(*loaded));
    reference_ = Unsplit::load(*loaded_)->run(loaded_->sample, {}).value();
  }
  Plan tiled(std::vector<std::string> nodes = {}) const {
    PlanTiling tiling{.rows = 2, .columns = 2, .nodes = std::move(nodes)};
    if (GetParam()) tiling = {.kind = PlanTiling::Kind::kStrips, .nodes = tiling.nodes};
    return make_tiled_plan(std::move(tiling), cluster_, loaded_->chain.model_sha256, shape_of(loaded_->chain));
  }
  Result<std::shared_ptr<Executor>> open(const Plan& plan, const TilingOptions& options = {}) {
    return open_tiling_executor(*loaded_, cluster_, *transport_, plan, options, {}, deployed_);
  }
  // Compared with the unsplit model.
  InferResponse ask(Executor& executor) const {
    auto response = executor.run({.inputs = borrow_inputs(loaded_->sample), .timeout = std::chrono::seconds(60)});
    EXPECT_TRUE(response) << response.error().message;
    if (!response) return {};
    EXPECT_EQ(response->outputs.size(), 1U);
    EXPECT_EQ(response->outputs.at(0).spec, reference_[0].spec);
    EXPECT_TRUE(compare(reference_[0], response->outputs.at(0)).is_within_tolerance);
    return std::move(*response);
  }
  static bool has_computed(const InferResponse& response, std::size_t node) {
    return std::ranges::count(response.stages, divided_stage(node), &StageReport::stage) == 1;
  }
  void restart_without_segments(std::size_t node) {
    nodes_[node].reset();
    std::filesystem::remove_all(options_[node].store_folder);
    start(node);
  }

  std::unique_ptr<LoadedModel> loaded_;
  std::vector<Tensor> reference_;
  DeployReport deployed_;
};

TEST_P(TiledPlan, GivesTheResultsOfTheWholeModel) {
  for (const char* name : {"lenet5", "mobilenet-v2"}) {
    SCOPED_TRACE(name);
    load(*zoo_model(name, 1));
    const auto executor = open(tiled());
    ASSERT_TRUE(executor) << executor.error().message;
    for (int frame = 0; frame < 3; ++frame) {
      const InferResponse response = ask(**executor);
      EXPECT_TRUE(response.missing.empty());
      const auto& details = std::any_cast<const TilingDetails&>(response.details);
      std::int64_t parts = 0;
      for (const auto& node : details.nodes) parts += node.lines + static_cast<std::int64_t>(node.tiles);
      EXPECT_EQ(parts, GetParam() ? loaded_->sample[0].spec.shape[2] : 4);
      EXPECT_EQ(details.restarts, 0U);
    }
  }
  EXPECT_GT(deployed_.bytes_pushed, 0U);
}

// Channels last, then a SiLU and a Split, whose cuts have several tensors.
onnx::ModelProto exported_detector() {
  onnx::ModelProto model = test::empty_model();
  const auto convolve = [&](const std::string& from, const std::string& to, std::int64_t channels) {
    test::add_weight(model, to + ".w", {4, channels, 3, 3}, 0.1F);
    test::set_ints(test::add_node(model, "Conv", {from, to + ".w"}, {to}), "pads", {1, 1, 1, 1});
  };
  test::add_input(model, "x", {1, 32, 32, 3});
  test::set_ints(test::add_node(model, "Transpose", {"x"}, {"image"}), "perm", {0, 3, 1, 2});
  convolve("image", "a", 3);
  test::add_node(model, "Sigmoid", {"a"}, {"gate"});
  test::add_node(model, "Mul", {"a", "gate"}, {"silu"});
  test::add_attribute(test::add_node(model, "Split", {"silu"}, {"left", "right"}), "axis", onnx::AttributeProto::INT)->set_i(1);
  convolve("right", "b", 2);
  test::add_attribute(test::add_node(model, "Concat", {"left", "b"}, {"both"}), "axis", onnx::AttributeProto::INT)->set_i(1);
  convolve("both", "c", 6);
  test::add_node(model, "Flatten", {"c"}, {"y"});
  test::add_output(model, "y", {1, 4096});
  return model;
}

TEST_P(TiledPlan, RunsTheUndividedBlocksOnTheSourceAtAnyCutWidth) {
  for (const std::uint32_t width : {1U, 4U}) {
    load(exported_detector().SerializeAsString(), {.cut_width = width});
    Plan plan = tiled({"gateway", "server"});
    plan.tiling->reuse = !GetParam();
    plan.tiling->last_block = loaded_->chain.block_count() - 2;
    const auto executor = open(plan);
    ASSERT_TRUE(executor) << executor.error().message;
    const InferResponse response = ask(**executor);
    EXPECT_EQ(std::any_cast<const TilingDetails&>(response.details).first_block, 1U);
    for (const StageReport* stage : {&response.stages.front(), &response.stages.back()}) {
      EXPECT_EQ(stage->node, "camera");
      EXPECT_GT(stage->compute.count(), 0);
    }
    EXPECT_FALSE(has_computed(response, 0));
  }
  Plan inside = tiled();
  inside.tiling->last_block = 2;
  EXPECT_THAT(open(inside).error().message, HasSubstr("must end in one tensor, but 2 cross behind block 2: try block 1"));
}

TEST_P(TiledPlan, ANodeThatIsDownAtTheStartOrLaterIsNamedAndComesBack) {
  load(*zoo_model("lenet5", 1));
  nodes_[2].reset();
  const auto executor = open(tiled({"gateway", "server"}));
  ASSERT_TRUE(executor) << executor.error().message;
  const auto is_missing = [&] {
    const InferResponse response = ask(**executor);
    return response.missing.size() == 1 && response.missing[0].node == "server";
  };
  const auto is_back = [&] {
    const InferResponse response = ask(**executor);
    return response.missing.empty() && has_computed(response, 2);
  };
  EXPECT_TRUE(is_missing());
  start(2);
  EXPECT_TRUE(soon(is_back));
  nodes_[2].reset();
  EXPECT_TRUE(soon(is_missing));
  restart_without_segments(2);
  EXPECT_TRUE(soon(is_back));
}

TEST_P(TiledPlan, RequestsSucceedAgainWhenTheSourceHasRestarted) {
  load(*zoo_model("lenet5", 1));
  const auto executor = open(tiled());
  ASSERT_TRUE(executor) << executor.error().message;
  const InferRequest request{.inputs = borrow_inputs(loaded_->sample)};
  ask(**executor);
  nodes_[0].reset();
  const auto without = (*executor)->run(request);
  ASSERT_FALSE(without);
  EXPECT_THAT(without.error().message, HasSubstr("camera"));
  restart_without_segments(0);
  ASSERT_TRUE(soon([&] { return (*executor)->run(request).has_value(); }));
  EXPECT_TRUE(soon([&] { return ask(**executor).missing.empty(); }));
}

TEST_P(TiledPlan, ReservesItsSharesOnce) {
  load(*zoo_model("lenet5", 1));
  const wire::Share most{
      .compute_ppm = 700'000, .burst_ms = 100, .link_bytes_per_s = 70'000'000, .link_total_bytes_per_s = 100'000'000};
  const auto first = open(tiled(), {.shares = {{"camera", most}, {"gateway", most}, {"server", most}}});
  ASSERT_TRUE(first) << first.error().message;
  EXPECT_TRUE(ask(**first).missing.empty());
  for (const auto& [node, reserved] :
       {std::pair("camera", "70.0 % is already reserved"), std::pair("server", "70.0 % is already reserved"),
        std::pair("camera>gateway", "560.000 is already reserved")}) {
    const auto second = open(tiled({"server"}), {.shares = {{node, most}}});
    ASSERT_FALSE(second) << node;
    EXPECT_THAT(second.error().message, HasSubstr(reserved));
  }
}

TEST_P(TiledPlan, WhatDoesNotFitIsRefused) {
  load(*zoo_model("lenet5", 1));
  EXPECT_THAT(open(tiled({"nobody"})).error().message, HasSubstr("no node 'nobody'"));
  Plan other = tiled();
  other.chain_sha256 = sha256("another");
  EXPECT_THAT(open(other).error().message, HasSubstr("another model"));
  ClusterClient client(*transport_, cluster_);
  EXPECT_THAT(deploy(client, tiled()).error().message, HasSubstr("tiles or strips cannot be used here"));
  const auto executor = open(tiled());
  ASSERT_TRUE(executor) << executor.error().message;
  EXPECT_THAT((*executor)->run({.inputs = share_inputs(list_of(tensor_of("x", {1})))}).error().message,
              HasSubstr("have a fixed size"));
  ask(**executor);
}

INSTANTIATE_TEST_SUITE_P(Modes, TiledPlan, testing::Bool(), [](const auto& mode) { return mode.param ? "Strips" : "Tiles"; });

}  // namespace
}  // namespace tideline
