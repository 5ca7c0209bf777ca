// What a request says of its urgency reaches the queue of a server behind two other nodes.
#include <future>

#include <gmock/gmock.h>

#include "core/base/dropped_frame.h"
#include "net/metrics/exposition.h"
#include "node/daemon/nodes_fixture.h"
#include "node/daemon/test_engine.h"

namespace tideline {
namespace {

// The server's only worker is taken until the test frees it.
class BusyServer : public NodesTest {
 protected:
  static constexpr std::chrono::seconds kTimeout{60};
  static constexpr wire::Urgency kLateReading{.has_deadline = true, .grace_ms = 61'000};
  static constexpr wire::Urgency kLateFrame{.has_deadline = true, .may_drop = true, .grace_ms = 61'000};

  ~BusyServer() override {
    freed_.cancel();
    clients_.clear();
    nodes_.clear();
  }
  Engine& engine_of(std::size_t node) override {
    if (node != 2) return *engine_;
    hooked_ = std::make_unique<HookedEngine>(*engine_);
    hooked_->before_run = [this](const RunOptions& options) {
      cores_ = options.cores;
      ++runs_;
      freed_.wait_for(kTimeout);
      return Status();
    };
    return *hooked_;
  }

  std::string server_metrics() {
    metrics::Exposition out;
    nodes_[2]->add_metrics(out);
    return out.text();
  }

  // From a caller of its own. Returns when the request runs on the server, or waits there.
  std::future<Result<RunAnswer>> send(const wire::Urgency& urgency, const CancelToken& cancel = CancelToken()) {
    const std::string queued = fmt::format("\ntideline_node_requests_queued {}\n", clients_.size());
    ClusterClient& client = *clients_.emplace_back(std::make_unique<ClusterClient>(*transport_, cluster_));
    EXPECT_TRUE(deploy(client, plan()));
    auto result = std::async(std::launch::async, [this, &client, urgency, cancel] {
      return client.run(views(), {.timeout = kTimeout, .cancel = cancel, .urgency = urgency});
    });
    EXPECT_TRUE(soon([&] { return runs_ > 0 && server_metrics().find(queued) != std::string::npos; }));
    return result;
  }

  const CancelToken freed_;
  std::atomic<int> runs_ = 0;
  std::atomic<CoreUse> cores_ = CoreUse::kIdle;
  std::unique_ptr<HookedEngine> hooked_;
  std::vector<std::unique_ptr<ClusterClient>> clients_;
};

TEST_F(BusyServer, ACancelledRequestHasNotFailed) {
  const CancelToken cancel;
  auto first = send({}), second = send({}, cancel);
  cancel.cancel();
  EXPECT_FALSE(second.get());
  EXPECT_TRUE(soon([&] { return server_metrics().find("{outcome=\"dropped\"} 1") != std::string::npos; }));
  freed_.cancel();
  EXPECT_TRUE(first.get());
  EXPECT_EQ(status(2).requests_failed, 0U);
}

TEST_F(BusyServer, DropsALateFrameForOtherWorkAndKeepsALateReading) {
  auto first = send({}), frame = send(kLateFrame), reading = send(kLateReading);
  freed_.cancel();
  EXPECT_TRUE(first.get());
  EXPECT_TRUE(reading.get());
  const auto dropped = frame.get();
  EXPECT_TRUE(!dropped && is_dropped_frame(dropped.error()));
  EXPECT_EQ(runs_, 2);
  EXPECT_TRUE(soon([&] { return server_metrics().find("{outcome=\"dropped\"} 1") != std::string::npos; }));
  for (std::size_t node = 0; node < nodes_.size(); ++node) EXPECT_EQ(status(node).requests_failed, 0U);
}

TEST_F(BusyServer, GivesAllWorkersOnlyToAReservation) {
  auto claimed = send({.is_guaranteed = true, .cores = CoreUse::kAll});
  EXPECT_EQ(cores_, CoreUse::kIdle);
  auto modest = send({.cores = CoreUse::kOne});
  freed_.cancel();
  EXPECT_TRUE(claimed.get() && modest.get());
  EXPECT_EQ(cores_, CoreUse::kOne);
}

TEST_F(BusyServer, RunsALateFrameIfNothingElseWaits) {
  auto first = send({}), frame = send(kLateFrame);
  freed_.cancel();
  EXPECT_TRUE(first.get());
  EXPECT_TRUE(frame.get());
}

}  // namespace
}  // namespace tideline
