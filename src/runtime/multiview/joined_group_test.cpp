// Goal: the node at the source asks a group and joins its answers, while nodes go and come back. Method: real
// nodes in one process; every answer is held against the whole model with the same devices missing.
#include "runtime/multiview/joined_group.h"

#include <cmath>
#include <cstring>

#include <gmock/gmock.h>
#include <onnx/onnx_pb.h>

#include "runtime/multiview/group_fixture.h"

namespace tideline {
namespace {

using testing::IsEmpty;
using testing::SizeIs;

class JoinedGroupTest : public GroupTest {
 protected:
  static constexpr std::size_t kGateway = 0, kThird = 3, kServer = kDevices + 1;

  std::unique_ptr<GroupExecutor> group(double entropy, const std::string& more_gates = "") {
    model_ = load(entropy, more_gates);
    auto opened = GroupExecutor::open(*model_, cluster_, *transport_,
                                      {.devices = devices_of(cluster_), .patience = std::chrono::seconds(5)}, {});
    EXPECT_TRUE(opened) << opened.error().message;
    return std::move(*opened);
  }
  // The answer to a moment, which is right.
  GroupResult right(GroupExecutor& group, std::size_t number) {
    auto answer = result_of(group, moment(number));
    EXPECT_TRUE(answer) << answer.error().message;
    if (!answer) return {};
    auto reference = GroupReference::load(*model_);
    const auto verdict = reference->judge(moment(number), *answer, {});
    EXPECT_TRUE(verdict && verdict->is_right);
    return std::move(*answer);
  }
  void restart(std::size_t node) {
    NodeOptions options;
    options.name = cluster_.nodes[node].name;
    options.listen = {"127.0.0.1", cluster_.nodes[node].port};
    options.store_folder = folder_.path() + "/again-" + options.name;
    auto started = NodeServer::start(options, *transport_, *transport_, *engine_);
    ASSERT_TRUE(started) << started.error().message;
    nodes_[node] = std::move(*started);
  }
  // Sends requests until one has a result from that exit with all devices.
  static bool reaches(GroupExecutor& group, std::size_t exit) {
    for (const SteadyTime end = deadline_in(std::chrono::seconds(60)); std::chrono::steady_clock::now() < end;) {
      const auto result = result_of(group, moment(2));
      if (result && result->exit == exit && result->missing.empty()) return true;
      std::this_thread::sleep_for(std::chrono::milliseconds(50));
    }
    return false;
  }
  std::uint64_t requests_at(std::size_t node) {
    ClusterClient client(*transport_, cluster_);
    return client.status(node, uncancellable(deadline_in(std::chrono::seconds(10))))->requests_done;
  }

  std::optional<GroupModel> model_;
};

TEST_F(JoinedGroupTest, AQuestionIsOneRequestToTheGateway) {
  const auto group = this->group(0);
  for (std::size_t i = 0; i < 5; ++i) EXPECT_THAT(right(*group, i).missing, IsEmpty());
  EXPECT_EQ(requests_at(kGateway), 5U);
  EXPECT_EQ(requests_at(kThird), 5U);
}

TEST_F(JoinedGroupTest, AnAnswerWithANanFailsVerification) {
  GroupResult answer = right(*group(0), 1);
  answer.probabilities.at(3) = std::nan("");
  EXPECT_FALSE(GroupReference::load(*model_)->judge(moment(1), answer, {}).value().is_right);
}

TEST_F(JoinedGroupTest, ADeadDeviceIsNamedAndComesBackWithoutItsSegments) {
  const auto group = this->group(0);
  right(*group, 0);
  nodes_[kThird].reset();
  const GroupResult without = right(*group, 1);
  ASSERT_THAT(without.missing, SizeIs(1));
  EXPECT_EQ(without.missing[0].node, "camera-3");
  EXPECT_EQ(without.present[2], 0.0F);
  restart(kThird);
  bool is_back = false;
  for (int tries = 0; tries < 1200 && !is_back; ++tries) {
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
    is_back = right(*group, 2).missing.empty();
  }
  EXPECT_TRUE(is_back);
}

TEST_F(JoinedGroupTest, TheFirstExitAnswersWhileTheServerIsGone) {
  const auto group = this->group(0);
  EXPECT_EQ(right(*group, 0).exit, 2U);
  nodes_[kServer].reset();
  const GroupResult alone = right(*group, 1);
  EXPECT_EQ(alone.exit, 0U);
  EXPECT_NE(alone.behind_failure, "");
  restart(kServer);
  bool is_back = false;
  for (int tries = 0; tries < 1200 && !is_back; ++tries) {
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
    is_back = right(*group, 2).exit == 2;
  }
  EXPECT_TRUE(is_back);
}

TEST_F(JoinedGroupTest, AServerThatIsDownAtTheStartIsLikeOneThatDiesLater) {
  for (const auto& [gates, last] : {std::pair{"", 0U}, std::pair{", {exit: edge, entropy: 0}", 1U}}) {
    auto later = group(0, gates);
    nodes_[kServer].reset();
    const GroupResult expected = right(*later, 1);
    later.reset();
    const auto at_start = group(0, gates);
    const GroupResult found = right(*at_start, 1);
    EXPECT_EQ(expected.exit, last);
    EXPECT_EQ(found.exit, last);
    EXPECT_EQ(found.probabilities, expected.probabilities);
    EXPECT_THAT(found.behind_failure, testing::HasSubstr("server"));
    EXPECT_EQ(found.feature_bytes > 0, last > 0);
    restart(kServer);
    EXPECT_TRUE(reaches(*at_start, 2));
    EXPECT_EQ(right(*at_start, 1).behind_failure, "");
  }
}

TEST_F(JoinedGroupTest, AGatewayThatLostItsSegmentsIsUsedAgainWhileTheServerIsDown) {
  const auto group = this->group(0, ", {exit: edge, entropy: 0}");
  nodes_[kServer].reset();
  nodes_[kGateway].reset();
  restart(kGateway);
  EXPECT_TRUE(reaches(*group, 1));
}

TEST_F(JoinedGroupTest, AFirstExitWithoutAGateAnswersOnlyWhenTheServerIsGone) {
  // Scores so large that the softmax is saturated.
  onnx::ModelProto network;
  ASSERT_TRUE(network.ParseFromString(*zoo_model("ddnn", 3)));
  for (const onnx::NodeProto& node : network.graph().node())
    for (onnx::TensorProto& weight : *network.mutable_graph()->mutable_initializer()) {
      if (!node.output(0).ends_with(".scores") || !node.output(0).starts_with("device") || weight.name() != node.input(1))
        continue;
      std::vector<float> values(weight.raw_data().size() / sizeof(float));
      std::memcpy(values.data(), weight.raw_data().data(), weight.raw_data().size());
      for (float& value : values) value *= 1e5F;
      weight.set_raw_data(values.data(), weight.raw_data().size());
    }
  const std::string file = folder_.path() + "/saturated.onnx";
  ASSERT_TRUE(write_file_atomic(file, network.SerializeAsString()));
  model_ = GroupModel::load({.model = file, .config = "", .pictures = {}}, {}).value();
  const auto group = GroupExecutor::open(*model_, cluster_, *transport_,
                                         {.devices = devices_of(cluster_), .patience = std::chrono::seconds(60)}, {})
                         .value();
  for (std::size_t i = 0; i < 3; ++i) EXPECT_EQ(right(*group, i).exit, 2U);
  EXPECT_EQ(requests_at(kGateway), 3U);
  nodes_[kServer].reset();
  const GroupResult alone = right(*group, 1);
  EXPECT_EQ(alone.exit, 0U);
  ASSERT_THAT(alone.probabilities, SizeIs(10));
  EXPECT_EQ(normalised_entropy(alone.probabilities), 0);
}

TEST_F(JoinedGroupTest, ADeviceWithoutAPictureIsLeftOut) {
  const auto group = this->group(0);
  Moment pictures = moment(1);
  pictures[1] = no_image();
  auto answer = result_of(*group, std::move(pictures));
  ASSERT_TRUE(answer) << answer.error().message;
  ASSERT_THAT(answer->missing, SizeIs(1));
  EXPECT_EQ(answer->missing[0].node, "camera-2");
  EXPECT_EQ(answer->missing[0].why, "no picture of this moment");
  const auto verdict = GroupReference::load(*model_)->judge(moment(1), *answer, {});
  EXPECT_TRUE(verdict && verdict->is_right);
}

}  // namespace
}  // namespace tideline
