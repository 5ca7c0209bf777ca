// Nodes whose engine can be made to fail, block or count, and callers that speak the protocol by hand.
#pragma once

#include <atomic>
#include <chrono>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "node/daemon/nodes_fixture.h"
#include "node/daemon/test_engine.h"

namespace tideline {

// Runs wait in it until they are cancelled or let go.
class Gate {
 public:
  Status pass(const RunOptions& options) {
    ++inside_;
    while (!open_ && !(options.cancel != nullptr && options.cancel->cancelled()))
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    --inside_;
    if (!open_) return Error{ErrorCode::kCancelled, "cancelled"};
    return {};
  }
  int inside() const { return inside_; }
  void close() { open_ = false; }
  void open() { open_ = true; }

 private:
  std::atomic<bool> open_{true};
  std::atomic<int> inside_{0};
};

// Says yes to everything, and answers a RUN as the test wants.
class FakeNode {
 public:
  using Answer = std::function<void(Channel& channel, std::uint64_t id, const wire::Run& run)>;
  FakeNode(Transport& transport, std::string name, const Address& where, Answer answer)
      : name_(std::move(name)), answer_(std::move(answer)), listener_(std::move(*transport.listen(where))) {
    cluster.nodes = {{.name = name_, .host = where.host, .port = where.port}};
    accepting_ = std::thread([this] {
      while (auto connection = listener_->accept(later()))
        threads_.emplace_back([this, taken = std::move(*connection)]() mutable { serve(std::move(taken)); });
    });
  }
  ~FakeNode() {
    stop_ = true;
    listener_->shutdown();
    accepting_.join();
    for (std::thread& thread : threads_) thread.join();
  }
  FakeNode(const FakeNode&) = delete;
  FakeNode& operator=(const FakeNode&) = delete;

  Cluster cluster;                   // it alone
  std::atomic<bool> is_mute{false};  // beats wait

 private:
  static SteadyTime later() { return deadline_in(std::chrono::seconds(20)); }
  void serve(std::unique_ptr<Connection> connection) {
    Channel channel(std::move(connection));
    const auto hello = channel.await_hello(later());
    if (!hello) return;
    wire::Hello ours;
    ours.name = name_;
    if (!channel.welcome(ours, *hello, nullptr, later())) return;
    if (hello->kind == wire::ConnectionKind::kData) (void)channel.send(0, wire::Credit{16, 1 << 20}, later());
    while (!stop_) {
      const auto frame = channel.receive(deadline_in(std::chrono::milliseconds(50)));
      if (!frame && frame.error().code == ErrorCode::kDeadlineExceeded) continue;
      if (!frame) return;
      const std::uint64_t id = frame->header.request_id;
      const auto type = frame->header.type;
      const auto run = decode<wire::Run>(*frame);
      const auto session = decode<wire::SessionControl>(*frame);
      if (!channel.skip_payload(*frame, later())) return;
      while (type == wire::FrameType::kPing && is_mute && !stop_) std::this_thread::sleep_for(std::chrono::milliseconds(1));
      if (type == wire::FrameType::kPing || (session && session->action == wire::SessionControl::Action::kAttach))
        (void)channel.send(id, wire::Pong{}, later());
      if (type == wire::FrameType::kHasSegments) (void)channel.send(id, wire::SegmentsMissing{}, later());
      if (type == wire::FrameType::kInstallProgram) (void)channel.send(id, wire::ProgramInstalled{1, 0}, later());
      if (run) answer_(channel, id, *run);
    }
  }

  const std::string name_;
  const Answer answer_;
  const std::unique_ptr<Listener> listener_;
  std::atomic<bool> stop_{false};
  std::vector<std::thread> threads_;  // of the accepting thread until that has ended
  std::thread accepting_;
};

class FaultsTest : public NodesTest {
 protected:
  Engine& engine_of(std::size_t) override {
    if (!hooked_) {
      hooked_ = std::make_unique<HookedEngine>(*engine_);
      hooked_->before_run = [this](const RunOptions& options) { return gate_.pass(options); };
    }
    return *hooked_;
  }
  void TearDown() override {
    gate_.open();
    nodes_.clear();  // before their engine
  }

  RawCaller raw(std::size_t node, wire::ConnectionKind kind, const wire::SessionId& session, std::string name = "raw",
                wire::Role role = wire::Role::kCaller) {
    return RawCaller(*transport_, options_[node].listen, kind, session, std::move(name), role);
  }
  // A stage that passes x on.
  static wire::InstallProgram passing(std::uint64_t epoch, std::uint32_t stage, const std::string& next = "",
                                      std::string address = "") {
    return {epoch,
            {{.id = stage,
              .inputs = {"x"},
              .outputs = {"x"},
              .calls = !next.empty(),
              .next = next.empty() ? 0 : stage + 1,
              .next_node = next,
              .next_address = std::move(address)}}};
  }
  std::string address(std::size_t node) const { return to_string(options_[node].listen); }
  // The whole model, pushed to the node and ready to be installed as the only stage.
  wire::InstallProgram whole(std::size_t node, std::uint64_t epoch = 1) {
    const Segment segment = *extract_segment(*model_, chain_, 0, chain_.block_count() - 1);
    ClusterClient client(*transport_, cluster_);
    EXPECT_TRUE((*client.peer(node))->push_segment(segment.hash, segment.bytes, 0, CancelToken(), {}));
    wire::ProgramStage stage{.segment = segment.hash};
    for (const TensorSpec& tensor : chain_.cuts.front().tensors) stage.inputs.push_back(tensor.name);
    for (const TensorSpec& tensor : chain_.cuts.back().tensors) stage.outputs.push_back(tensor.name);
    return {epoch, {stage}};
  }
  Status send_run(RawCaller& caller, std::uint64_t id, std::uint64_t epoch = 1, std::uint64_t deadline_us = 60'000'000) {
    wire::Run run{.epoch = epoch, .deadline_us = deadline_us};
    std::vector<std::span<const std::byte>> payload;
    for (const Tensor& input : inputs_) {
      run.tensors.push_back(
          *wire::wire_tensor(static_cast<std::uint16_t>(run.tensors.size()), input.spec.dtype, input.spec.shape));
      payload.push_back(input.data.span());
    }
    return caller.send(id, run, payload);
  }

  std::unique_ptr<HookedEngine> hooked_;
  Gate gate_;
};

}  // namespace tideline
