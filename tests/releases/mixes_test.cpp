// Goal: nodes and callers of every release work together, wherever on a route each stands.
// Method: three nodes in one process, each today's or a released one (released_program.h), and callers of each kind; answers are
// held against the unsplit model, and no frame may be one that its reader's release did not know.
#include "released_program.h"

#include <algorithm>
#include <array>
#include <cstring>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "core/tensor/lists.h"
#include "models/load/load.h"
#include "models/load/unsplit.h"
#include "net/wire/compact_frame.h"
#include "node/daemon/faults_fixture.h"
#include "node/daemon/request_window_fixture.h"
#include "planning/choose/gated_exits.h"
#include "planning/plan/program.h"
#include "planning/plan/tiling.h"
#include "runtime/executors/tiling_executor.h"

namespace tideline::releases {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;
using testing::IsEmpty;

constexpr std::array<const char*, 3> kNames = {"camera", "gateway", "server"};

class Mixes : public NodesTest {
 protected:
  using Kind = const Release*;  // null: today's program
  static constexpr Kind kToday = nullptr;
  static constexpr std::array<Kind, 4> kKinds = {kToday, &k443ff72, &k107fa32, &k9ef209c};

  static bool has(Kind kind, wire::Capability capability) { return kind == kToday || (kind->capabilities & capability) != 0; }

  ~Mixes() override { nodes_.clear(); }

  Transport& transport_of(std::size_t i) override { return released_[i] ? released_[i]->transport() : *transport_; }
  Engine& engine_of(std::size_t) override {
    if (!hooked_) {
      hooked_ = std::make_unique<HookedEngine>(*engine_);
      hooked_->before_run = [this](const RunOptions& options) { return gate_.pass(options); };
    }
    return *hooked_;
  }
  void mix(const std::array<Kind, 3>& kinds) {
    for (std::size_t i = 0; i < kinds.size(); ++i) {
      nodes_[i].reset();
      released_[i] = kinds[i] == kToday ? nullptr : std::make_unique<Released>(*transport_, *kinds[i]);
      start(i);
    }
  }
  static std::string describe(const std::array<Kind, 3>& kinds) {
    std::string text;
    for (const Kind kind : kinds) text += (text.empty() ? "" : ", ") + std::string(kind == kToday ? "today" : kind->commit);
    return text;
  }
  template <class Each>
  void for_each_mix(Each each) {
    for (const Kind a : kKinds)
      for (const Kind b : kKinds)
        for (const Kind c : kKinds) {
          const std::array<Kind, 3> kinds = {a, b, c};
          SCOPED_TRACE("nodes: " + describe(kinds));
          mix(kinds);
          each(kinds);
          expect_known_frames_only();
          if (HasFatalFailure()) return;
        }
  }
  // Of what came to released nodes and what they sent; forgotten then.
  void expect_known_frames_only() {
    for (std::size_t i = 0; i < released_.size(); ++i) {
      if (!released_[i]) continue;
      EXPECT_THAT(released_[i]->record(), IsEmpty()) << kNames[i];
      released_[i]->forget();
    }
  }
  // A refused plan ends its connections in the middle, so what released nodes saw of them is forgotten.
  void expect_too_old(const auto& deployed, const std::string& sentence = "too old") {
    ASSERT_FALSE(deployed);
    EXPECT_EQ(deployed.error().code, ErrorCode::kUnsupported) << deployed.error().message;
    EXPECT_THAT(deployed.error().message, HasSubstr(sentence));
    for (const auto& released : released_)
      if (released) released->forget();
  }
  void expect_right(const Result<RunAnswer>& answer) {
    ASSERT_TRUE(answer) << answer.error().message;
    ASSERT_EQ(answer->outputs.size(), 1u);
    expect_whole_models(answer->outputs[0]);
  }
  void expect_whole_models(const Tensor& output) {
    if (!whole_) {
      auto loaded = load_model_bytes(*zoo_model("lenet5", 1), "lenet5", {}, {});
      whole_ = std::move((*(*Unsplit::load(*loaded)).run(inputs_, {}))[0]);
    }
    ASSERT_EQ(output.data.size(), whole_->data.size());
    const auto* got = reinterpret_cast<const float*>(output.data.data());
    const auto* expected = reinterpret_cast<const float*>(whole_->data.data());
    for (std::size_t i = 0; i < output.data.size() / sizeof(float); ++i) ASSERT_NEAR(got[i], expected[i], 1e-5) << i;
  }

  std::array<std::unique_ptr<Released>, 3> released_;
  std::unique_ptr<HookedEngine> hooked_;
  Gate gate_;
  std::optional<Tensor> whole_;
};

TEST_F(Mixes, AnOldNodeOnTheRouteMeansWholeSegments) {
  for (const Kind old : {&k443ff72, &k107fa32, &k9ef209c, &kA4bb1722})
    for (std::size_t place = 0; place <= kNames.size(); ++place) {
      std::array<Kind, 3> kinds{};
      if (place < kinds.size()) kinds[place] = old;
      SCOPED_TRACE("nodes: " + describe(kinds));
      std::filesystem::remove_all(options_[2].store_folder);
      mix(kinds);
      ClusterClient client(*transport_, cluster_);
      const auto deployed = deploy(client, all_on("server"));
      ASSERT_TRUE(deployed) << deployed.error().message;
      expect_right(client.run(views(), {}));
      expect_known_frames_only();
      // The caller connects past a node that forwards nothing.
      const bool is_offered = kinds[2] == kToday && has(kinds[0], wire::kCapFlow) == (kinds[0] == kToday) &&
                              has(kinds[1], wire::kCapFlow) == (kinds[1] == kToday);
      EXPECT_EQ(std::filesystem::exists(options_[2].store_folder + "/pieces"), is_offered);
    }
}

TEST_F(Mixes, CallersAndNodesOfTheLastReleaseRunASplitInEveryMixWithTodays) {
  for (const Kind release : {&kA4bb1722, &kA1518c54, &k0a27a75a})
    for (unsigned bits = 1; bits < 16; ++bits) {
      const auto kind = [&](unsigned place) { return (bits >> place & 1U) != 0 ? release : kToday; };
      SCOPED_TRACE(describe({kind(0), kind(1), kind(2)}) + (kind(3) == kToday ? "" : " and an old caller"));
      mix({kind(0), kind(1), kind(2)});
      Released old(*transport_, *release);
      {
        ClusterClient client(kind(3) == kToday ? *transport_ : old.transport(), cluster_);
        const auto deployed = deploy(client, plan());
        ASSERT_TRUE(deployed) << deployed.error().message;
        RunStream stream(client, {.window = 4});
        for (int i = 0; i < 4; ++i) ASSERT_TRUE(stream.submit(views()));
        for (int i = 0; i < 4; ++i) expect_right(stream.next());
      }
      EXPECT_THAT(old.record(), IsEmpty());
      expect_known_frames_only();
    }
}

TEST_F(Mixes, EveryCallerRunsOverEveryRouteOfThreeAndSeesEachNode) {
  for (const Kind caller : kKinds) {
    SCOPED_TRACE(std::string("caller: ") + (caller == kToday ? "today" : caller->commit));
    for_each_mix([&](const std::array<Kind, 3>&) {
      std::unique_ptr<Released> old = caller == kToday ? nullptr : std::make_unique<Released>(*transport_, *caller);
      {
        ClusterClient client(old ? old->transport() : *transport_, cluster_);
        for (std::size_t i = 0; i < 3; ++i) {
          const auto status = client.status(i, uncancellable(deadline_in(20s)));
          ASSERT_TRUE(status) << kNames[i] << ": " << status.error().message;
          EXPECT_EQ(status->name, kNames[i]);
        }
        for (const Plan& plan : {this->plan(), all_on("server")}) {
          const auto deployed = deploy(client, plan);
          ASSERT_TRUE(deployed) << deployed.error().message;
          expect_right(client.run(views(), {}));
        }
        RunStream stream(client, {.window = 4});
        for (int i = 0; i < 4; ++i) ASSERT_TRUE(stream.submit(views()));
        for (int i = 0; i < 4; ++i) expect_right(stream.next());
        // What is uninstalled goes from its node, too.
        ASSERT_TRUE(deploy(client, all_on("camera")));
        EXPECT_TRUE(soon([&] { return client.status(2, uncancellable(deadline_in(20s)))->segments_loaded == 0; }));
      }
      if (old != nullptr) {
        EXPECT_THAT(old->record(), IsEmpty());
      }
    });
    if (HasFatalFailure()) return;
  }
}

// A status of a node that has dropped segments has more fields than the first release can read.
class SmallNodes : public Mixes {
 protected:
  void change(NodeOptions& options) override { options.memory_bytes = 300'000; }
};

TEST_F(SmallNodes, AnOldCallerReadsTheStatusOfANodeThatHasDroppedSegments) {
  ClusterClient client(*transport_, cluster_);
  std::uint64_t dropped = 0;
  for (std::uint32_t first = 0; first + 1 < chain_.block_count() && dropped == 0; ++first) {
    Plan split = plan();
    split.segments = {{.node = "camera", .first_block = 0, .last_block = first},
                      {.node = "gateway", .first_block = first + 1, .last_block = chain_.block_count() - 1}};
    if (!deploy(client, split)) continue;
    (void)client.run(views(), {});
    for (std::size_t i = 0; i < 2; ++i) dropped += client.status(i, uncancellable(deadline_in(20s)))->segments_dropped;
  }
  ASSERT_GT(dropped, 0u) << "the nodes have room for everything";
  Released old(*transport_, k443ff72);
  {
    ClusterClient caller(old.transport(), cluster_);
    for (std::size_t i = 0; i < 3; ++i) EXPECT_TRUE(caller.status(i, uncancellable(deadline_in(20s))));
  }
  EXPECT_THAT(old.record(), IsEmpty());
}

TEST_F(Mixes, AnAnswerIsKeptBehindOldNodesAndAnOldNodeIsNotAskedTo) {
  for_each_mix([&](const std::array<Kind, 3>& kinds) {
    for (const std::size_t keeper : {1, 2}) {
      ClusterClient client(*transport_, cluster_);
      for (Plan elsewhere : {plan(), all_on(kNames[keeper])}) {
        elsewhere.result_to = {kNames[keeper]};
        const auto deployed = deploy(client, elsewhere);
        if (kinds[keeper] == &k443ff72) {
          expect_too_old(deployed);
          continue;
        }
        // Of the plan in thirds, the answer comes back to the gateway, which has two stages then.
        ASSERT_TRUE(deployed) << deployed.error().message;
        const auto answer = client.run(views(), {});
        ASSERT_TRUE(answer) << answer.error().message;
        ASSERT_TRUE(answer->receipt);
        const auto fetched = client.fetch(*answer, uncancellable(deadline_in(20s)));
        ASSERT_TRUE(fetched) << fetched.error().message;
        expect_whole_models(fetched->at(0));
      }
    }
  });
}

// Nor may a node take part that only an old one can tell what to keep.
TEST_F(Mixes, StripsStayOnNodesThatCanKeepThemAndOldNodesAreDoneWithout) {
  const auto loaded = load_model_bytes(*zoo_model("lenet5", 1), "lenet5", {}, {});
  ASSERT_TRUE(loaded) << loaded.error().message;
  for_each_mix([&](const std::array<Kind, 3>& kinds) {
    const Plan in_strips =
        make_tiled_plan({.kind = PlanTiling::Kind::kStrips}, cluster_, loaded->chain.model_sha256, shape_of(loaded->chain));
    DeployReport deployed;
    auto strips = open_tiling_executor(*loaded, cluster_, *transport_, in_strips, {.runs_rest_here = true}, {}, deployed);
    if (!strips) {
      EXPECT_FALSE(has(kinds[0], wire::kCapRecalls));
      return expect_too_old(strips);
    }
    const auto answer = (*strips)->run({.inputs = borrow_inputs(loaded->sample)});
    ASSERT_TRUE(answer) << answer.error().message;
    expect_whole_models(answer->outputs[0]);
    bool is_behind_old = false;
    for (std::size_t i = 0; i < kinds.size(); ++i) {
      is_behind_old = is_behind_old || !has(kinds[i], wire::kCapRecalls);
      const TilingDetails::NodeWork& share = std::any_cast<const TilingDetails&>(answer->details).nodes[i];
      if (!is_behind_old) {
        EXPECT_GT(share.lines, 0) << kNames[i];
      }
      if (!has(kinds[i], wire::kCapRecalls)) {
        EXPECT_EQ(share.lines, 0) << kNames[i];
      }
      if (share.lines == 0) {
        const auto missing = std::ranges::find(answer->missing, share.node, &MissingNode::node);
        ASSERT_NE(missing, answer->missing.end()) << kNames[i];
        EXPECT_THAT(missing->why, HasSubstr("too old")) << kNames[i];
      }
    }
    // Or it would ask the missing nodes again.
    strips->reset();
    for (const auto& released : released_)
      if (released) released->forget();
  });
}

// Also such that hand their overlaps on.
TEST_F(Mixes, TilesAreComputedByNodesOfEveryRelease) {
  const auto loaded = load_model_bytes(*zoo_model("lenet5", 1), "lenet5", {}, {});
  ASSERT_TRUE(loaded) << loaded.error().message;
  for_each_mix([&](const std::array<Kind, 3>&) {
    for (const bool reuse : {false, true}) {
      const Plan in_tiles = make_tiled_plan({.rows = 2, .columns = 2, .reuse = reuse, .last_block = 3}, cluster_,
                                            loaded->chain.model_sha256, shape_of(loaded->chain));
      DeployReport deployed;
      const auto tiled = open_tiling_executor(*loaded, cluster_, *transport_, in_tiles, {}, {}, deployed);
      ASSERT_TRUE(tiled) << tiled.error().message;
      const auto answer = (*tiled)->run({.inputs = borrow_inputs(loaded->sample)});
      ASSERT_TRUE(answer) << answer.error().message;
      expect_whole_models(answer->outputs[0]);
      for (const MissingNode& missing : answer->missing) ADD_FAILURE() << missing.node << ": " << missing.why;
    }
  });
}

TEST_F(Mixes, CodecsTravelBetweenNodesThatKnowThem) {
  for_each_mix([&](const std::array<Kind, 3>& kinds) {
    ClusterClient client(*transport_, cluster_);
    for (const std::size_t hop : {0, 1}) {
      Plan coded = *complete_plan(plan(), cluster_);
      coded.codecs = {"raw", "raw", "raw", "raw"};
      coded.codecs[hop] = coded.codecs[3 - hop] = "fp16";
      const auto deployed = deploy(client, coded);
      if (kinds[hop] == &k443ff72 || kinds[hop + 1] == &k443ff72) {
        expect_too_old(deployed);
        continue;
      }
      ASSERT_TRUE(deployed) << deployed.error().message;
      const auto answer = client.run(views(), {});
      ASSERT_TRUE(answer) << answer.error().message;
      EXPECT_EQ(answer->outputs.size(), 1u);
    }
  });
}

TEST_F(Mixes, SharesAreKeptOrRefusedByName) {
  for_each_mix([&](const std::array<Kind, 3>& kinds) {
    ClusterClient client(*transport_, cluster_);
    const auto deployed =
        client.deploy(*model_, chain_, plan(), CancelToken(), {}, {{"server", {.compute_ppm = 1000, .burst_ms = 10}}});
    EXPECT_EQ(deployed.has_value(), kinds[2] != &k443ff72);
    if (deployed) return expect_right(client.run(views(), {}));
    expect_too_old(deployed, "'server' is too old");
  });
}

TEST_F(Mixes, SharesChangeOnAndBehindNodesWithoutAccounts) {
  const auto on_server = [](std::uint32_t ppm) { return NodeShares{{"server", {.compute_ppm = ppm}}}; };
  for (std::size_t old = 0; old < kNames.size(); ++old) {
    std::array<Kind, 3> kinds{};
    kinds[old] = &kA4bb1722;
    SCOPED_TRACE("nodes: " + describe(kinds));
    mix(kinds);
    ClusterClient client(*transport_, cluster_), other(*transport_, cluster_);
    const auto fits = [&](ClusterClient& caller, std::uint32_t ppm) {
      return caller.deploy(*model_, chain_, plan(), CancelToken(), {}, on_server(ppm)).has_value();
    };
    ASSERT_TRUE(fits(client, 900'000));
    EXPECT_TRUE(client.reserve(on_server(400'000), CancelToken()).value());
    EXPECT_TRUE(fits(other, 600'000));
    EXPECT_FALSE(fits(other, 900'000));
    EXPECT_FALSE(client.reserve({}, CancelToken()).value()) << "only an installation ends a share there";
    client.yield_shares(on_server(400'000));
    EXPECT_TRUE(fits(other, 900'000));
    expect_right(client.run(views(), {}));
    expect_known_frames_only();
  }
}

// Nodes up to the exit must know gates; what stands behind it is not even told of them.
TEST_F(Mixes, RequestsLeaveEarlyInFrontOfOldNodes) {
  const std::string config = folder_ + "/model.yaml";
  ASSERT_TRUE(write_file_atomic(config,
                                "accuracy: 1\nexits: [{output: exit1, accuracy: 1}, {output: exit2, accuracy: 1}]\n"
                                "gates: [{exit: exit1, entropy: 0}, {exit: exit2, entropy: 1}]\n"));
  const auto loaded = load_model_bytes(*zoo_model("branchy-alexnet", 1), "branchy", {.config = config}, {});
  ASSERT_TRUE(loaded) << loaded.error().message;
  const std::uint32_t last = loaded->chain.block_count() - 1;
  const Plan plan{.planner = "test",
                  .model_sha256 = loaded->chain.model_sha256,
                  .chain_sha256 = loaded->chain.sha256,
                  .segments = {{.node = "camera", .first_block = 0, .last_block = 2},
                               {.node = "gateway", .first_block = 3, .last_block = last - 3},
                               {.node = "server", .first_block = last - 2, .last_block = last}}};
  for_each_mix([&](const std::array<Kind, 3>& kinds) {
    ClusterClient client(*transport_, cluster_);
    const auto deployed = client.deploy(loaded->model, loaded->chain, plan, CancelToken(), {}, {}, gated_exits(*loaded));
    if (!has(kinds[0], wire::kCapGates) || !has(kinds[1], wire::kCapGates)) return expect_too_old(deployed);
    ASSERT_TRUE(deployed) << deployed.error().message;
    const auto answer = client.run(loaded->sample_views(), {});
    ASSERT_TRUE(answer) << answer.error().message;
    EXPECT_EQ(answer->ending, 2);
    EXPECT_EQ(answer->outputs.at(0).spec.name, "exit2");
  });
}

// Nodes of 9ef209c cannot expire a cache's results. With one on the way, only identical features are a hit.
TEST_F(Mixes, ACacheBehindNodesWithoutExpiryIsExact) {
  std::vector<Tensor> other = copies_of(inputs_);
  const float changed = 3;
  std::memcpy(other[0].data.data(), &changed, sizeof changed);
  for (const std::array<Kind, 3>& kinds : {std::array<Kind, 3>{kToday, kToday, kToday},
                                           {&k9ef209c, kToday, kToday},
                                           {kToday, &k9ef209c, kToday},
                                           {kToday, kToday, &k9ef209c}}) {
    SCOPED_TRACE("nodes: " + describe(kinds));
    mix(kinds);
    const bool expires = std::ranges::count(kinds, kToday) == 3;
    ClusterClient client(*transport_, cluster_);
    const GatedCache cache{.after = 1, .distance = kFeatureKeyBits, .size = 4, .max_age_ms = kMaxAgeLimitMs};
    const auto deployed = client.deploy(*model_, chain_, all_on("server"), CancelToken(), {}, {}, {}, {cache});
    ASSERT_TRUE(deployed) << deployed.error().message;
    // The refused first attempt is no part of the run.
    for (const auto& released : released_)
      if (released) released->forget();
    expect_right(client.run(views(), {}));
    const auto again = client.run(views(), {});
    expect_right(again);
    ASSERT_EQ(again->caches.size(), 1U);
    EXPECT_EQ(again->caches[0].age_ms.has_value(), expires);
    EXPECT_EQ(client.run(views_of(other), {}).value().caches.size(), expires ? 1U : 0U);
    expect_known_frames_only();
  }
}

// Blocks on the camera, then on the gateway, then on the camera again.
TEST_F(Mixes, AWalkMayComeBackFromAnOldNode) {
  for (const Kind gateway : kKinds) {
    mix({kToday, gateway, kToday});
    Plan back = plan();
    back.segments[2].node = "camera";
    back.route = {"camera", "gateway", "camera"};
    for (std::uint32_t i = 0; i < 3; ++i) back.segments[i].at = i;
    ClusterClient client(*transport_, cluster_);
    const auto deployed = deploy(client, back);
    ASSERT_TRUE(deployed) << deployed.error().message;
    expect_right(client.run(views(), {}));
    expect_known_frames_only();
  }
}

TEST_F(Mixes, ACancelledRequestEndsEverywhere) {
  for_each_mix([&](const std::array<Kind, 3>&) {
    ClusterClient client(*transport_, cluster_);
    ASSERT_TRUE(deploy(client, all_on("server")));
    gate_.close();
    const CancelToken cancel;
    std::thread caller([&] {
      const auto answer = client.run(views(), {.timeout = 60s, .cancel = cancel});
      ASSERT_FALSE(answer);
      EXPECT_EQ(answer.error().code, ErrorCode::kCancelled) << answer.error().message;
    });
    EXPECT_TRUE(soon([&] { return gate_.inside() == 1; }));
    cancel.cancel();
    caller.join();
    EXPECT_TRUE(soon([&] { return gate_.inside() == 0; }));
    gate_.open();
    expect_right(client.run(views(), {}));
  });
}

// 40 MB through stages that pass on, there and back.
TEST_F(Mixes, LargeTensorsPass) {
  const std::vector<std::int64_t> shape = {10'000'000};
  std::vector<std::byte> sent(static_cast<std::size_t>(4 * shape[0]));
  for (std::size_t i = 0; i < sent.size(); ++i) sent[i] = static_cast<std::byte>(i * 2654435761u >> 24);
  for (const std::array<Kind, 3>& kinds : {std::array<Kind, 3>{&k443ff72, kToday, &k443ff72},
                                           {kToday, &k443ff72, &k107fa32},
                                           {&k107fa32, kToday, &k443ff72},
                                           {&k9ef209c, kToday, &k9ef209c}}) {
    SCOPED_TRACE(describe(kinds));
    mix(kinds);
    const auto session = wire::random_session_id();
    std::vector<std::unique_ptr<RawCaller>> callers(3);
    for (std::uint32_t i = 3; i-- > 0;) {
      callers[i] = std::make_unique<RawCaller>(*transport_, options_[i].listen, wire::ConnectionKind::kData, session);
      wire::Install stage{.epoch = 1, .stage = i, .stages = 3, .inputs = {"x"}, .outputs = {"x"}};
      if (i < 2) stage.next_node = kNames[i + 1], stage.next_address = to_string(options_[i + 1].listen);
      const auto installed = callers[i]->ask<wire::Installed>(1, stage);
      ASSERT_TRUE(installed) << installed.error().message;
    }
    wire::Run run{.epoch = 1, .stage = 0, .deadline_us = 60'000'000};
    run.tensors.push_back(*wire::wire_tensor(0, DType::kFloat32, shape));
    const std::span<const std::byte> payload[] = {sent};
    Channel& channel = callers[0]->channel();
    ASSERT_TRUE(callers[0]->send(2, run, payload));
    auto frame = channel.receive(deadline_in(60s));
    while (frame && frame->header.type == wire::FrameType::kCredit) frame = channel.receive(deadline_in(60s));
    ASSERT_TRUE(frame) << frame.error().message;
    const auto result = decode<wire::RunResult>(*frame);
    ASSERT_TRUE(result) << result.error().message;
    std::vector<std::byte> back(sent.size());
    ASSERT_EQ(frame->header.payload_bytes, back.size());
    const std::span<std::byte> pieces[] = {back};
    ASSERT_TRUE(channel.receive_payload(*frame, pieces, deadline_in(60s)));
    EXPECT_EQ(std::memcmp(sent.data(), back.data(), sent.size()), 0);
    expect_known_frames_only();
  }
}

TEST_F(Mixes, OnlyTodaysNodeGetsCompactFrames) {
  for (const Kind kind : kKinds) {
    mix({kind, kToday, kToday});
    RawCaller caller(*transport_, options_[0].listen, wire::ConnectionKind::kControl, wire::random_session_id(), "raw",
                     wire::Role::kCaller, wire::kCapCompactFrames);
    ASSERT_TRUE(caller.ask<wire::Pong>(1, wire::Ping{}));
    EXPECT_EQ(caller.channel().connection().counters().sent_bytes - wire::kHelloBytes, kind == kToday ? 14U : 64U);
    expect_known_frames_only();
  }
}

// The peers of these tests would notice: a frame that a release did not know ends the connection.
TEST_F(Mixes, AReleaseEndsTheConnectionAtWhatItDidNotKnow) {
  const auto ends_at = [&](Kind kind, const auto& message) {
    mix({kind, kToday, kToday});
    RawCaller caller(*transport_, options_[0].listen, wire::ConnectionKind::kData, wire::random_session_id());
    EXPECT_TRUE(caller.greeted());
    EXPECT_EQ(caller.greeted()->capabilities, kind->capabilities);
    EXPECT_TRUE(caller.send(1, message));
    const bool ended = !caller.template receive<wire::NodeStatus>(5s);
    return ended && released_[0]->record().size() == 1;
  };
  const wire::InstallProgram program{1, {{.id = 0, .inputs = {"x"}, .outputs = {"x"}}}};
  const wire::Forward forward{{{"gateway", "127.0.0.1:2"}}, wire::FrameType::kGetStatus, {}};
  EXPECT_TRUE(ends_at(&k443ff72, program));
  EXPECT_TRUE(ends_at(&k443ff72, forward));
  EXPECT_TRUE(ends_at(&k443ff72, wire::GetAnswer{1, 0}));
  EXPECT_FALSE(ends_at(&k443ff72, wire::GetStatus{}));
  EXPECT_FALSE(ends_at(&k107fa32, forward));
  EXPECT_FALSE(ends_at(&k107fa32, wire::GetStatus{}));
  EXPECT_TRUE(ends_at(&k107fa32, wire::GetProfile{1, 0}));
  EXPECT_FALSE(ends_at(&k9ef209c, wire::GetProfile{1, 0}));
}

}  // namespace
}  // namespace tideline::releases
