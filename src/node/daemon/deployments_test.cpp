// Goal: plans come, are replaced and go, and share a node's memory, while requests run. Method: as in faults_test.cpp.
#include <atomic>
#include <cstring>

#include "node/daemon/faults_fixture.h"
#include "node/daemon/request_window_fixture.h"

namespace tideline {
namespace {

using std::literals::chrono_literals::operator""ms;
using std::literals::chrono_literals::operator""s;
using wire::ConnectionKind;

class DeploymentsTest : public FaultsTest {};

// System: a node that takes connections and says nothing, first in the cluster and then behind another. Expectation: whoever
// gives up hears so at once, and a deadline is kept, whatever the system's own is.
TEST_F(DeploymentsTest, SilentNodesHoldNobodyUp) {
  const auto silent = *transport_->listen({"127.0.0.1", 950});
  for (const std::size_t at : {0u, 1u}) {
    Cluster cluster = cluster_;
    cluster.nodes[at].port = 950;
    const Plan whole = all_on(cluster.nodes[at].name.c_str());
    ClusterClient patient(*transport_, cluster, 60s);
    const CancelToken cancel;
    std::thread user([&] {
      std::this_thread::sleep_for(50ms);
      cancel.cancel();
    });
    const auto given_up = patient.deploy(*model_, chain_, whole, cancel, {});
    user.join();
    ASSERT_FALSE(given_up);
    EXPECT_EQ(given_up.error().code, ErrorCode::kCancelled) << given_up.error().message;
    // The node in front of the silent one must respond within this timeout, also on a busy host.
    ClusterClient hasty(*transport_, cluster, at == 0 ? 50ms : 2000ms);
    const auto late = hasty.deploy(*model_, chain_, whole, CancelToken(), {});
    ASSERT_FALSE(late);
    EXPECT_EQ(late.error().code, ErrorCode::kDeadlineExceeded) << late.error().message;
    EXPECT_NE(late.error().message.find("'" + cluster.nodes[at].name + "'"), std::string::npos) << late.error().message;
  }
}

// System: room for one of two segments, and the second installation begins while the first is still loading. Expectation: nothing
// of the second is loaded before there is room, and then it takes the first one's place; one segment for two callers is loaded
// once; what has no room at all is refused.
TEST_F(DeploymentsTest, MemoryIsReservedBeforeLoading) {
  const wire::InstallProgram install = whole(0);
  std::atomic<int> loading{0};
  std::atomic<bool> go{false};
  hooked_->before_load = [&]() -> Status {
    ++loading;
    while (!go) std::this_thread::sleep_for(1ms);
    return {};
  };
  const Segment part = *extract_segment(*model_, chain_, 0, chain_.block_count() - 2);
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE((*client.peer(0))->push_segment(part.hash, part.bytes, 0, CancelToken(), {}));
  const auto reinstall = [&](Bytes memory) {
    nodes_[0].reset();
    options_[0].memory_bytes = memory;
    start(0);
  };
  const Segment all = *extract_segment(*model_, chain_, 0, chain_.block_count() - 1);
  reinstall(all.bytes.size() + part.bytes.size() - 1);
  RawCaller first = raw(0, ConnectionKind::kData, wire::random_session_id());
  RawCaller same = raw(0, ConnectionKind::kData, wire::random_session_id());
  RawCaller second = raw(0, ConnectionKind::kData, wire::random_session_id());
  ASSERT_TRUE(first.send(1, install));
  ASSERT_TRUE(soon([&] { return loading == 1; }));
  ASSERT_TRUE(same.send(1, install));
  wire::InstallProgram other = install;
  other.stages[0].segment = part.hash;
  other.stages[0].outputs.clear();
  for (const TensorSpec& output : part.outputs) other.stages[0].outputs.push_back(output.name);
  ASSERT_TRUE(second.send(1, other));
  std::this_thread::sleep_for(100ms);  // it could go wrong meanwhile
  EXPECT_EQ(loading, 1);
  go = true;
  EXPECT_TRUE(first.receive<wire::ProgramInstalled>());
  EXPECT_TRUE(same.receive<wire::ProgramInstalled>());
  EXPECT_TRUE(second.receive<wire::ProgramInstalled>());
  // The second may take the place before `same` has the first one's segment in hand: then that is loaded anew.
  EXPECT_GE(loading, 2);
  EXPECT_LE(loading, 3);
  EXPECT_EQ(status(0).segments_loaded, 1u);
  EXPECT_EQ(status(0).segments_dropped, static_cast<std::uint64_t>(loading - 1));
  reinstall(part.bytes.size() - 1);
  RawCaller late = raw(0, ConnectionKind::kData, wire::random_session_id());
  const auto refused = late.ask<wire::ProgramInstalled>(1, other);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kOverloaded) << refused.error().message;
}

// System: a node with memory for one of three segments, and three callers with one each, who ask in turn and then all at once.
// Expectation: every answer is right, never is more in memory than fits, and the node counts what it drops and loads again.
TEST_F(DeploymentsTest, MoreSegmentsThanThereIsMemoryFor) {
  const std::uint32_t last = chain_.block_count() - 1;
  const Bytes whole_bytes = extract_segment(*model_, chain_, 0, last)->bytes.size();
  nodes_[0].reset();
  options_[0].memory_bytes = whole_bytes;
  start(0);
  std::vector<std::unique_ptr<ClusterClient>> clients;
  for (std::uint32_t n = 0; n < 3; ++n) {
    Plan mine = all_on("camera");
    mine.segments = {{.node = "camera", .first_block = 0, .last_block = last - n}};
    if (n > 0) mine.segments.push_back({.node = "gateway", .first_block = last - n + 1, .last_block = last});
    clients.push_back(std::make_unique<ClusterClient>(*transport_, cluster_));
    ASSERT_TRUE(deploy(*clients.back(), mine)) << n;
  }
  const auto reference = clients[0]->run(views(), {});
  ASSERT_TRUE(reference) << reference.error().message;
  const auto is_right = [&](const Result<RunAnswer>& answer) {
    return answer && answer->outputs[0].data.size() == reference->outputs[0].data.size() &&
           std::memcmp(answer->outputs[0].data.data(), reference->outputs[0].data.data(), answer->outputs[0].data.size()) == 0;
  };
  const wire::NodeStatus before = status(0);
  for (int turn = 0; turn < 3; ++turn)
    for (auto& client : clients) EXPECT_TRUE(is_right(client->run(views(), {})));
  const wire::NodeStatus now = status(0);
  EXPECT_EQ(now.segments_loaded, 1u);
  // The first was there already.
  EXPECT_EQ(now.segments_reloaded, before.segments_reloaded + 8);
  EXPECT_GE(now.segments_dropped, before.segments_dropped + 8);
  EXPECT_TRUE(is_right(clients[2]->run(views(), {})));
  EXPECT_EQ(status(0).segments_reloaded, now.segments_reloaded) << "it was used last";
  std::atomic<int> wrong{0};
  std::vector<std::thread> threads;
  for (auto& client : clients)
    for (int n = 0; n < 2; ++n)
      threads.emplace_back([&] {
        for (int turn = 0; turn < 10; ++turn)
          if (!is_right(client->run(views(), {.timeout = 60s}))) ++wrong;
      });
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(wrong, 0);
  EXPECT_EQ(status(0).segments_loaded, 1u);
  // Whoever goes takes no other's along.
  clients.erase(clients.begin());
  for (auto& client : clients) EXPECT_TRUE(is_right(client->run(views(), {})));
}

// System: the run of one segment stands still, and another caller's needs its room. Expectation: what is in use stays, the other
// one waits until its deadline and says why; when the run has ended it takes the place.
TEST_F(DeploymentsTest, ASegmentInUseIsNotDropped) {
  const std::uint32_t last = chain_.block_count() - 1;
  const Bytes whole_bytes = extract_segment(*model_, chain_, 0, last)->bytes.size();
  nodes_[0].reset();
  options_[0].memory_bytes = whole_bytes;
  start(0);
  ClusterClient first(*transport_, cluster_), second(*transport_, cluster_);
  ASSERT_TRUE(deploy(first, all_on("camera")));
  gate_.close();
  std::thread running([&] { EXPECT_TRUE(first.run(views(), {.timeout = 60s})); });
  ASSERT_TRUE(soon([&] { return gate_.inside() == 1; }));
  Plan other = all_on("camera");
  other.segments = {{.node = "camera", .first_block = 0, .last_block = last - 1},
                    {.node = "gateway", .first_block = last, .last_block = last}};
  std::atomic<bool> installed{false};
  std::thread installing([&] { installed = deploy(second, other).has_value(); });
  std::this_thread::sleep_for(100ms);  // it could go wrong meanwhile
  EXPECT_FALSE(installed);
  EXPECT_EQ(status(0).segments_loaded, 1u);
  EXPECT_EQ(status(0).segments_dropped, 0u);
  gate_.open();
  running.join();
  installing.join();
  EXPECT_TRUE(installed);
  EXPECT_TRUE(second.run(views(), {}));
  EXPECT_TRUE(first.run(views(), {}));
}

TEST_F(DeploymentsTest, ManyDeploymentsInOneSession) {
  ClusterClient client(*transport_, cluster_);
  for (std::size_t i = 0; i < limits::kNodeStagesPerCallerMax + 6; ++i) {
    const auto deployed = deploy(client, i % 2 == 0 ? plan() : all_on("camera"));
    ASSERT_TRUE(deployed) << i << ": " << deployed.error().message;
  }
  EXPECT_TRUE(client.run(views(), {}));
  // Of the plans that are gone nothing is in memory: all_on("camera") was the last.
  EXPECT_EQ(status(0).segments_loaded, 1u);
  EXPECT_EQ(status(2).segments_loaded, 0u);
  EXPECT_EQ(status(0).segments_stored, 2u);
}

// System: two plans that fit a node alone and not together. Expectation: one takes the other's place; one that does not fit at
// all leaves the old one.
TEST_F(DeploymentsTest, APlanThatFitsAloneIsAcceptedInPlaceOfAnother) {
  const std::uint32_t last = chain_.block_count() - 1;
  Plan most = all_on("gateway");
  most.segments = {{.node = "gateway", .first_block = 0, .last_block = last - 1},
                   {.node = "server", .first_block = last, .last_block = last}};
  const Bytes whole_bytes = extract_segment(*model_, chain_, 0, last)->bytes.size();
  nodes_[1].reset();
  options_[1].memory_bytes = whole_bytes - 1;
  start(1);
  ClusterClient client(*transport_, cluster_);
  Plan first = most;
  first.segments = {{.node = "camera", .first_block = 0, .last_block = 0},
                    {.node = "gateway", .first_block = 1, .last_block = last}};
  ASSERT_TRUE(deploy(client, first));
  EXPECT_TRUE(client.run(views(), {}));
  const auto deployed = deploy(client, most);
  ASSERT_TRUE(deployed) << deployed.error().message;
  EXPECT_TRUE(client.run(views(), {}));
  const auto too_much = deploy(client, all_on("gateway"));
  ASSERT_FALSE(too_much);
  EXPECT_EQ(too_much.error().code, ErrorCode::kOverloaded);
  EXPECT_TRUE(client.run(views(), {}));
}

TEST_F(DeploymentsTest, DeployBesideRun) {
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy(client, plan()));
  const auto reference = client.run(views(), {});
  ASSERT_TRUE(reference);
  std::atomic<bool> stop{false};
  std::atomic<int> right{0};
  std::vector<std::string> wrong;
  std::thread caller([&] {
    while (!stop) {
      const auto answer = client.run(views(), {});
      if (answer) {
        ++right;
      } else {
        wrong.push_back(answer.error().message);
      }
    }
  });
  for (int i = 0; i < 6; ++i) {
    EXPECT_TRUE(deploy(client, i % 2 == 0 ? all_on("server") : plan()));
    const int before = right;
    EXPECT_TRUE(soon([&] { return right > before + 1 || !wrong.empty(); }));
  }
  stop = true;
  caller.join();
  EXPECT_TRUE(wrong.empty()) << wrong.front();
}

// System: a plan that fits no node is tried again and again in place of one that is in use, which goes for that moment.
// Expectation: no request puts the old one back while the new one is tried, and so none is lost.
TEST_F(DeploymentsTest, AReplacementThatDoesNotFitCostsNoRequest) {
  const std::uint32_t last = chain_.block_count() - 1;
  nodes_[1].reset();
  options_[1].memory_bytes = extract_segment(*model_, chain_, 0, last)->bytes.size() - 1;
  start(1);
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy(client, plan()));
  std::atomic<bool> stop{false};
  std::atomic<int> right{0};
  std::vector<std::string> wrong;
  std::thread caller([&] {
    while (!stop) {
      const auto answer = client.run(views(), {});
      if (answer) {
        ++right;
      } else {
        wrong.push_back(answer.error().message);
      }
    }
  });
  for (int i = 0; i < 60; ++i) {
    EXPECT_FALSE(deploy(client, all_on("gateway")));
    const int before = right;
    EXPECT_TRUE(soon([&] { return right > before + 1; }));
  }
  stop = true;
  caller.join();
  EXPECT_TRUE(wrong.empty()) << wrong.size() << " lost: " << wrong.front();
}

TEST_F(DeploymentsTest, ARestartedNodeServesAgain) {
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy(client, plan()));
  for (std::size_t i = 0; i < 3; ++i) {
    nodes_[i].reset();
    EXPECT_FALSE(client.run(views(), {.timeout = 5s})) << i;
    start(i);
    const auto again = client.run(views(), {.timeout = 20s});
    EXPECT_TRUE(again) << i << ": " << again.error().message;
    // With what it had on the disk the node has lost what can be put back without the model.
    nodes_[i].reset();
    std::filesystem::remove_all(options_[i].store_folder);
    start(i);
    const auto lost = client.run(views(), {.timeout = 20s});
    ASSERT_FALSE(lost);
    EXPECT_EQ(lost.error().code, ErrorCode::kNotFound) << lost.error().message;
    const auto deployed = deploy(client, plan());
    ASSERT_TRUE(deployed) << i << ": " << deployed.error().message;
    EXPECT_TRUE(client.run(views(), {.timeout = 5s})) << i;
  }
}

// System: a store with room for one segment, which a plan uses that was installed long ago. Expectation: it gives way to another
// when its caller has gone, and not before.
TEST_F(DeploymentsTest, AFullStoreKeepsWhatPlansUse) {
  nodes_[0].reset();
  options_[0].store_bytes = 400'000;
  start(0);
  const std::string other(200'000, 'x');
  const auto push = [&] {
    ClusterClient client(*transport_, cluster_);
    return (*client.peer(0))->push_segment(sha256(other), other, 0, CancelToken(), {});
  };
  {
    ClusterClient client(*transport_, cluster_);
    ASSERT_TRUE(deploy(client, all_on("camera")));
    for (const auto& file : std::filesystem::directory_iterator(options_[0].store_folder))
      std::filesystem::last_write_time(file, std::filesystem::file_time_type::clock::now() - std::chrono::hours(1));
    EXPECT_EQ(push().error().code, ErrorCode::kOverloaded);
    EXPECT_TRUE(client.run(views(), {}));
  }
  EXPECT_TRUE(soon([&] { return bool(push()); }));
}

// System: a caller goes in the middle of an upload to a store with room for one. Expectation: its place is free at once: whoever
// pushes the same segment goes on where it stood, and another segment takes its room.
TEST_F(DeploymentsTest, AnUploadIsFreeAsSoonAsItsCallerHasGone) {
  nodes_[0].reset();
  options_[0].store_bytes = 400'000;
  start(0);
  RawCaller watcher = raw(0, ConnectionKind::kData, wire::random_session_id());
  const auto alone = [&] { return watcher.ask<wire::NodeStatus>(1, wire::GetStatus{})->connections == 1; };
  for (char c = 'a'; c < 'e'; ++c) {
    const std::string begun(300'000, c), other(300'000, static_cast<char>(c - 'a' + 'A'));
    {
      RawCaller leaver = raw(0, ConnectionKind::kData, wire::random_session_id());
      const std::span<const std::byte> piece = std::as_bytes(std::span(begun)).first(100'000);
      ASSERT_TRUE(leaver.ask<wire::SegmentProgress>(1, wire::PutSegment{sha256(begun), begun.size(), 0}, {&piece, 1}));
    }
    ASSERT_TRUE(soon(alone));
    RawCaller next = raw(0, ConnectionKind::kData, wire::random_session_id());
    const auto missing = next.ask<wire::SegmentsMissing>(1, wire::HasSegments{{sha256(begun)}});
    ASSERT_TRUE(missing);
    EXPECT_EQ(missing->missing.at(0).have_bytes, 100'000u) << c;
    const std::span<const std::byte> piece = std::as_bytes(std::span(other)).first(100'000);
    const auto room = next.ask<wire::SegmentProgress>(2, wire::PutSegment{sha256(other), other.size(), 0}, {&piece, 1});
    EXPECT_TRUE(room) << c << ": " << room.error().message;
    ASSERT_TRUE(next.send(0, wire::Goodbye{"enough"}));
    EXPECT_TRUE(next.ends());
    ASSERT_TRUE(soon(alone));
  }
}

// System: a request is in the camera's engine while another plan takes over and the last node is started anew. Expectation: it
// goes on under the new plan, which is put back for it.
TEST_F(DeploymentsTest, ARequestThatOutlivesItsPlanEndsUnderTheNextOne) {
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy(client, plan()));
  gate_.close();
  Result<RunAnswer> answer = Error{};
  std::thread caller([&] { answer = client.run(views(), {.timeout = 20s}); });
  EXPECT_TRUE(soon([&] { return gate_.inside() == 1; }));
  EXPECT_TRUE(deploy(client, all_on("server")));
  nodes_[2].reset();
  start(2);
  gate_.open();
  caller.join();
  EXPECT_TRUE(answer) << answer.error().message;
}

// Expectation: what is under way when a node is started anew may be lost, what comes later is not.
TEST_F(DeploymentsTest, AStreamGoesOnWhenANodeWasStartedAnew) {
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy(client, plan()));
  RunStream stream(client, {.window = 2});
  for (std::size_t i = 0; i < 3; ++i) {
    nodes_[i].reset();
    start(i);
    EXPECT_TRUE(soon([&] { return stream.submit(views()) && stream.next(); })) << i;
  }
}

}  // namespace
}  // namespace tideline
