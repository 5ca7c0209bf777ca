// Goal: a stage has the answers of several nodes, also when some are missing, and believes none of them more than the plan
// says. Method: the first of three nodes in one process asks the two others, and one of these ends, lies or is not allowed.
#include "node/daemon/asked_nodes.h"

#include <cstring>

#include <gmock/gmock.h>

#include "models/engine/probe.h"
#include "models/model/segment.h"
#include "models/model/test_models.h"
#include "node/daemon/nodes_fixture.h"

namespace tideline {
namespace {

using testing::HasSubstr;
using testing::SizeIs;

class AskedNodesTest : public NodesTest {
 protected:
  void SetUp() override {
    NodesTest::SetUp();
    onnx::ModelProto proto = test::empty_model();
    test::add_input(proto, "x", {1, 2});
    test::add_node(proto, "Add", {"x", "x"}, {"y"});
    test::add_output(proto, "y", {1, 2});
    Model model = test::parse(proto).value();
    ASSERT_TRUE(probe_shapes(*engine_, model, list_of_x()));
    const Chain chain = make_chain(model.graph(), model.sha256(), {}).value();
    twice_ = extract_segment(model, chain, 0, chain.block_count() - 1).value();
  }
  void change(NodeOptions& options) override {
    options.allow_next = allowed_;
    options.request_bytes = request_bytes_;
  }
  static std::vector<Tensor> list_of_x() {
    const std::vector<float> values{1, 2};
    std::vector<Tensor> list;
    list.push_back({{"x", DType::kFloat32, {1, 2}}, Buffer::copy_of(std::as_bytes(std::span(values)))});
    return list;
  }
  // The gateway and the server double x.
  wire::StageGate both(const std::string& gateways = "left", const std::string& servers = "right") const {
    wire::StageGate gate{.ending = wire::StageGate::kAsks, .tensors = {"x"}};
    gate.ask = wire::StageAsk{.patience_ms = 5000, .present = {"present", DType::kFloat32, {2}}};
    wire::ProgramStage own{.id = 5, .segment = twice_.hash, .inputs = {"x"}, .outputs = {"y"}};
    for (const std::size_t node : {1U, 2U}) {
      wire::StageAsk::Branch branch{.node = options_[node].name, .address = to_string(options_[node].listen), .stage = 5};
      EXPECT_TRUE(wire::encode(wire::InstallProgram{.epoch = 0, .stages = {own}}, branch.program));
      branch.sends = {0};
      branch.answers = {{node == 1 ? gateways : servers, DType::kFloat32, {1, 2}}};
      gate.ask->branches.push_back(std::move(branch));
    }
    return gate;
  }
  // An answer by an exit, or by the last gate, is called `early`.
  Status deploy(ClusterClient& client, std::vector<wire::StageGate> gates, std::vector<std::string> outputs,
                const std::vector<TensorSpec>& early = {}) {
    for (const std::size_t node : {0U, 1U, 2U}) EXPECT_TRUE(client.push(node, twice_.hash, twice_.bytes, CancelToken(), {}));
    wire::ProgramStage stage{.id = 0, .inputs = {"x"}};
    stage.gates = std::move(gates);
    PlanParts plan{.parts = {{.way = {}, .program = {}}}, .roots = {0}, .outputs = early, .endings = {}};
    if (!early.empty()) plan.endings = {early};
    for (const std::string& output : outputs) plan.outputs.push_back({output, DType::kFloat32, {kUnknownRank}});
    stage.outputs = std::move(outputs);
    plan.parts.front().program.stages = {std::move(stage)};
    return client.deploy(plan, CancelToken());
  }
  static Result<RunAnswer> ask(ClusterClient& client) {
    const std::vector<Tensor> x = list_of_x();
    return client.run({view(x.front())}, {.timeout = std::chrono::seconds(20)});
  }
  static std::vector<float> floats(const Tensor& tensor) {
    std::vector<float> values(tensor.data.size() / sizeof(float));
    std::memcpy(values.data(), tensor.data.data(), tensor.data.size());
    return values;
  }

  Segment twice_;
  std::vector<std::string> allowed_;
  Bytes request_bytes_ = NodeOptions().request_bytes;
};

TEST_F(AskedNodesTest, WhatTheySayTogetherIsThereAndWhoIsMissingIsNamed) {
  ClusterClient client(*transport_, cluster_);
  const Status deployed = deploy(client, {both()}, {"left", "right", "present"});
  ASSERT_TRUE(deployed) << deployed.error().message;
  const auto expect = [&](const std::vector<float>& right, const std::vector<float>& present, std::size_t absent) {
    const auto answer = ask(client);
    ASSERT_TRUE(answer) << answer.error().message;
    ASSERT_THAT(answer->outputs, SizeIs(3));
    EXPECT_EQ(floats(answer->outputs[0]), (std::vector<float>{2, 4}));
    EXPECT_EQ(floats(answer->outputs[1]), right);
    EXPECT_EQ(floats(answer->outputs[2]), present);
    ASSERT_THAT(answer->absent, SizeIs(absent));
    for (const wire::Absent& one : answer->absent) EXPECT_EQ(one.node, "server");
  };
  expect({2, 4}, {1, 1}, 0);
  nodes_[2].reset();
  expect({0, 0}, {1, 0}, 1);
  // It has forgotten its stage, and not its segment.
  start(2);
  for (int tries = 0; tries < 1200 && !ask(client)->absent.empty(); ++tries)
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  expect({2, 4}, {1, 1}, 0);
  nodes_[1].reset();
  nodes_[2].reset();
  const auto nobody = ask(client);
  ASSERT_FALSE(nobody);
  EXPECT_EQ(nobody.error().code, ErrorCode::kDisconnected);
  EXPECT_THAT(nobody.error().message, HasSubstr("no node responded: gateway: "));
}

TEST_F(AskedNodesTest, PartsOfOneNameStandBehindOneAnother) {
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy(client, {both("all", "all")}, {"all"}));
  const auto answer = ask(client);
  ASSERT_TRUE(answer) << answer.error().message;
  EXPECT_EQ(answer->outputs[0].spec.shape, (std::vector<std::int64_t>{1, 4}));
  EXPECT_EQ(floats(answer->outputs[0]), (std::vector<float>{2, 4, 2, 4}));
}

// A question to the server behind an exit that is never sure.
TEST_F(AskedNodesTest, TheExitAnswersForWhatIsGoneBehindIt) {
  ClusterClient client(*transport_, cluster_);
  wire::StageGate exit{
      .ending = 1, .tensors = {"left", "right", "present"}, .head = twice_.hash, .scores = {"y"}, .threshold = 0};
  wire::StageGate last{.ending = wire::StageGate::kAsks, .tensors = {"x"}};
  last.ask = wire::StageAsk{.what = wire::StageAsk::What::kAnswer};
  last.ask->branches.push_back({.node = "server", .address = to_string(options_[2].listen), .stage = 5, .sends = {0}});
  wire::StageGate asks = both("x", "right");
  const Status deployed = deploy(client, {asks, exit, last}, {}, {{"y", DType::kFloat32, {1, 2}}});
  ASSERT_TRUE(deployed) << deployed.error().message;
  const auto whole = ask(client);
  ASSERT_TRUE(whole) << whole.error().message;
  EXPECT_EQ(whole->ending, 0);
  EXPECT_EQ(floats(whole->outputs[0]), (std::vector<float>{4, 8}));
  nodes_[2].reset();
  const auto alone = ask(client);
  ASSERT_TRUE(alone) << alone.error().message;
  EXPECT_EQ(alone->ending, 1);
  EXPECT_EQ(floats(alone->outputs[0]), (std::vector<float>{4, 8}));
  ASSERT_THAT(alone->absent, SizeIs(2));
  EXPECT_EQ(alone->absent[0].gate, 0);
  EXPECT_EQ(alone->absent[1].gate, 2);
}

TEST_F(AskedNodesTest, WhatThePlanDoesNotSayIsNotBelieved) {
  ClusterClient client(*transport_, cluster_);
  wire::StageGate lies = both();
  lies.ask->branches[1].answers[0].shape = {1, 3};
  ASSERT_TRUE(deploy(client, {lies}, {"left", "right"}));
  const auto answer = ask(client);
  ASSERT_TRUE(answer) << answer.error().message;
  EXPECT_EQ(floats(answer->outputs[1]), (std::vector<float>{0, 0, 0}));
  ASSERT_THAT(answer->absent, SizeIs(1));
  EXPECT_EQ(answer->absent[0].code, ErrorCode::kCorrupt);
}

TEST_F(AskedNodesTest, PlansThatCannotWorkAreRefused) {
  ClusterClient client(*transport_, cluster_);
  const auto refused = [&](std::vector<wire::StageGate> gates, const char* why) {
    const Status deployed = deploy(client, std::move(gates), {"left"});
    ASSERT_FALSE(deployed) << why;
    EXPECT_THAT(deployed.error().message, HasSubstr(why));
  };
  wire::StageGate wide = both("all", "all");
  wide.ask->branches[1].answers[0].shape = {2, 1};
  refused({wide}, "are incompatible");
  refused({both("present", "right")}, "are incompatible");
  wire::StageGate last{.ending = wire::StageGate::kAsks, .tensors = {"x"}};
  last.ask = wire::StageAsk{.what = wire::StageAsk::What::kAnswer};
  last.ask->branches.push_back({.node = "server", .address = to_string(options_[2].listen), .stage = 5, .sends = {0}});
  refused({last, both()}, "continues after");
  wire::StageGate huge = both();
  huge.ask->branches[1].answers[0].shape = {1, static_cast<std::int64_t>(request_bytes_ / sizeof(float))};
  refused({huge}, "exceed the limit");
}

class AskedAtAllowed : public AskedNodesTest {
 protected:
  void SetUp() override {
    allowed_ = {"127.0.0.1:2"};
    AskedNodesTest::SetUp();
  }
};

TEST_F(AskedAtAllowed, NodesThatTheOperatorDoesNotAllowAreNotCalled) {
  ClusterClient client(*transport_, cluster_);
  wire::StageGate gate = both();
  gate.ask->branches[0].sends = {0};
  ClusterClient direct(*transport_, cluster_);
  ASSERT_TRUE(direct.push(1, twice_.hash, twice_.bytes, CancelToken(), {}));
  wire::ProgramStage stage{.id = 0, .inputs = {"x"}, .outputs = {"left"}};
  stage.gates = {gate};
  PlanParts plan{.parts = {{.way = {}, .program = {}}}, .roots = {0}, .outputs = {{"left", DType::kFloat32, {1, 2}}}};
  plan.parts.front().program.stages = {stage};
  ASSERT_TRUE(client.deploy(plan, CancelToken()));
  const auto answer = ask(client);
  ASSERT_TRUE(answer) << answer.error().message;
  ASSERT_THAT(answer->absent, SizeIs(1));
  EXPECT_THAT(answer->absent[0].message, HasSubstr("--allow-next"));
}

}  // namespace
}  // namespace tideline
