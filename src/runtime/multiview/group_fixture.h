// A gateway, six cameras and a server in one process over the loopback transport, and a group's model with random weights: what
// the tests of groups start from.
#pragma once

#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/zoo/zoo.h"
#include "node/daemon/node.h"
#include "runtime/multiview/group_executor.h"
#include "runtime/multiview/group_reference.h"

namespace tideline {

class GroupTest : public ::testing::Test {
 protected:
  static constexpr std::size_t kDevices = 6, kQuestions = 10;

  void SetUp() override {
    ASSERT_TRUE(write_file_atomic(folder_.path() + "/ddnn.onnx", *zoo_model("ddnn", 3)));
    add("gateway", Tier::kEdge);
    for (std::size_t i = 1; i <= kDevices; ++i) add(fmt::format("camera-{}", i), Tier::kDevice);
    add("server", Tier::kCloud);
  }
  ~GroupTest() override { nodes_.clear(); }
  // The one that a node listens and calls with.
  virtual Transport& transport_of(const std::string&) { return *transport_; }
  void add(const std::string& name, Tier tier) {
    const auto port = static_cast<std::uint16_t>(nodes_.size() + 1);
    NodeOptions options;
    options.name = name;
    options.listen = {"127.0.0.1", port};
    options.store_folder = folder_.path() + "/" + name;
    auto node = NodeServer::start(options, transport_of(name), transport_of(name), *engine_);
    ASSERT_TRUE(node) << node.error().message;
    nodes_.push_back(std::move(*node));
    cluster_.nodes.push_back({.name = name, .tier = tier, .host = "127.0.0.1", .port = port});
    if (port > 1) cluster_.links.push_back({.from = NodeId{0}, .to = NodeId{port - 1U}, .bytes_per_s = 1e9});
  }
  // With the first exit as sure as that.
  GroupModel load(double entropy, const std::string& more_gates = "") {
    const std::string config = folder_.path() + "/model.yaml";
    EXPECT_TRUE(write_file_atomic(config, fmt::format("gates: [{{exit: local, entropy: {:.17g}}}{}]\n", entropy, more_gates)));
    auto model = GroupModel::load({.model = folder_.path() + "/ddnn.onnx", .config = config, .pictures = {}}, {});
    EXPECT_TRUE(model) << model.error().message;
    return std::move(*model);
  }
  static Moment moment(std::size_t number) {
    Moment pictures;
    for (std::size_t device = 0; device < kDevices; ++device) {
      std::vector<float> points(std::size_t{16} * 16);
      for (std::size_t i = 0; i < points.size(); ++i)
        points[i] = static_cast<float>((i * (number + 3) + device * 17) % 31) * static_cast<float>(number) / 40 - 1;
      pictures.push_back({{"", DType::kFloat32, {1, 1, 16, 16}}, Buffer::copy_of(std::as_bytes(std::span(points)))});
    }
    return pictures;
  }
  static Result<GroupResult> result_of(GroupExecutor& group, Moment images) {
    TIDELINE_TRY(const InferResponse response,
                 group.run({.inputs = share_inputs(std::move(images)), .timeout = std::chrono::seconds(60)}));
    EXPECT_EQ(response.missing.size(), group_result(response).missing.size());
    return group_result(response);
  }
  std::vector<GroupResult> ask(const GroupModel& model) {
    const auto group = GroupExecutor::open(model, cluster_, *transport_,
                                           {.devices = devices_of(cluster_), .patience = std::chrono::seconds(60)}, {});
    EXPECT_TRUE(group) << group.error().message;
    auto reference = GroupReference::load(model);
    EXPECT_TRUE(reference);
    std::vector<GroupResult> answers;
    for (std::size_t i = 0; group && i < kQuestions; ++i) {
      auto answer = result_of(**group, moment(i));
      EXPECT_TRUE(answer) << answer.error().message;
      if (!answer) break;
      EXPECT_TRUE(answer->missing.empty());
      const auto verdict = reference->judge(moment(i), *answer, {});
      EXPECT_TRUE(verdict && verdict->is_right) << i;
      answers.push_back(std::move(*answer));
    }
    return answers;
  }

  TempFolder folder_ = *TempFolder::make("tideline-group");
  std::unique_ptr<Engine> engine_ = *make_engine({.threads = 1});
  std::unique_ptr<Transport> transport_ = make_loopback_transport();
  Cluster cluster_;
  std::vector<std::unique_ptr<NodeServer>> nodes_;
};

}  // namespace tideline
