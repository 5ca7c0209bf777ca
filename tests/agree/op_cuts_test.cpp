// Goal: a plan with cuts inside blocks is the best placement of a model's ops. Method: random graphs with random times for each
// op and no corrections at cuts, so that times add up; every way to part the ops among the nodes of a chain is tried, with
// arithmetic of this file's own.
#include "planning/choose/op_cuts.h"
#include "core/base/rounds_fixture.h"

#include <algorithm>
#include <cmath>
#include <set>

#include <gtest/gtest.h>

#include "models/model/test_models.h"
#include "random_graph.h"

namespace tideline {
namespace {

using test::add_input;
using test::add_node;
using test::add_output;

onnx::ModelProto random_model(Dice& dice, std::uint32_t ops) {
  onnx::ModelProto proto = test::empty_model();
  add_input(proto, "x");
  std::vector<std::string> names{"x"};
  const auto pick = [&] {
    return names[names.size() - 1 - dice.below(std::min<std::uint32_t>(4, static_cast<std::uint32_t>(names.size())))];
  };
  for (std::uint32_t i = 0; i < ops; ++i) {
    const std::string made = "t" + std::to_string(i);
    if (dice.below(3) == 0)
      add_node(proto, "Relu", {pick()}, {made});
    else
      add_node(proto, "Add", {pick(), pick()}, {made});
    names.push_back(made);
  }
  add_output(proto, names.back());
  if (dice.below(3) == 0) add_output(proto, "t1");
  return proto;
}

struct Sample {
  LoadedModel loaded;
  Cluster cluster;
  PlanInputs inputs;
};

Sample make_sample(Dice& dice) {
  Model model = test::parse(random_model(dice, 4 + dice.below(5))).value();
  test::set_all_shapes(model, [&](const std::string&) { return test::Dims{1, 1 + dice.below(40)}; });
  Chain chain = make_chain(model.graph(), model.sha256(), {}).value();
  Sample sample{.loaded = {.engine = nullptr, .model = std::move(model), .chain = std::move(chain)}, .cluster = {}, .inputs = {}};
  const std::uint32_t nodes = 2 + dice.below(2);
  // Of a node that passes on only, it is not paid; the search for cuts counts it for every node on the way.
  const double overhead = nodes == 2 ? dice.whole(2) : 0;
  for (std::uint32_t j = 0; j < nodes; ++j) {
    Profile profile{.model_sha256 = sample.loaded.chain.model_sha256, .chain_sha256 = sample.loaded.chain.sha256};
    profile.segment_overhead = Millis{overhead};
    for (const Block& block : sample.loaded.chain.blocks) {
      BlockProfile own{.name = block.name, .time = Millis{dice.whole(12)}};
      double all = 0;
      if (block.ops.size() > 1)
        for (std::size_t i = 0; i < block.ops.size(); ++i) all += own.op_shares.emplace_back(1 + dice.whole(5));
      for (double& share : own.op_shares) share /= all;
      profile.blocks.push_back(std::move(own));
    }
    for (const Cut& cut : sample.loaded.chain.cuts) profile.cuts.push_back({.bytes = cut.bytes});
    sample.inputs.profiles.push_back(std::make_unique<Profile>(std::move(profile)));
    sample.inputs.by_node.push_back(sample.inputs.profiles.back().get());
    sample.cluster.nodes.push_back({.name = "n" + std::to_string(j), .slowdown = 1 + dice.whole(3)});
    if (j > 0)
      sample.cluster.links.push_back({.from = NodeId{j - 1},
                                      .to = NodeId{j},
                                      .bytes_per_s = 5e3 * (1 + dice.whole(10)),
                                      .back_bytes_per_s = 5e3 * (1 + dice.whole(10)),
                                      .rtt = Millis{dice.whole(3)}});
  }
  return sample;
}

// Every placement that never goes back down, op by op.
class Referee {
 public:
  explicit Referee(const Sample& sample) : sample_(sample), graph_(sample.loaded.model.graph()) {
    const Chain& chain = sample.loaded.chain;
    for (std::uint32_t k = 0; k < chain.block_count(); ++k)
      for (std::size_t i = 0; i < chain.blocks[k].ops.size(); ++i) {
        ops_.push_back(chain.blocks[k].ops[i]);
        for (std::size_t node = 0; node < sample.cluster.nodes.size(); ++node) {
          const BlockProfile& block = sample.inputs.by_node[node]->blocks[k];
          times_.push_back(sample.cluster.nodes[node].slowdown * block.time.count() *
                           (block.op_shares.empty() ? 1 : block.op_shares[i]));
        }
      }
  }

  double best() {
    place_.assign(ops_.size(), 0);
    best_ = 1e300;
    place(0);
    return best_;
  }

 private:
  std::size_t place_of(OpId id) const {
    return place_[static_cast<std::size_t>(std::find(ops_.begin(), ops_.end(), id) - ops_.begin())];
  }
  std::size_t made_at(TensorId id) const {
    return graph_.tensor(id).producer == kNoOp ? 0 : place_of(graph_.tensor(id).producer);
  }

  void place(std::size_t op) {
    if (op == ops_.size()) {
      best_ = std::min(best_, latency());
      return;
    }
    std::size_t least = 0;
    for (const TensorId input : graph_.op(ops_[op]).inputs) least = std::max(least, made_at(input));
    for (place_[op] = least; place_[op] < sample_.cluster.nodes.size(); ++place_[op]) place(op + 1);
    place_[op] = 0;
  }

  double latency() const {
    const std::size_t nodes = sample_.cluster.nodes.size(), top = *std::max_element(place_.begin(), place_.end());
    double sum = 0;
    std::set<std::size_t> used;
    for (std::size_t i = 0; i < ops_.size(); ++i) {
      sum += times_[i * nodes + place_[i]];
      used.insert(place_[i]);
    }
    for (const std::size_t node : used)
      sum += sample_.cluster.nodes[node].slowdown * sample_.inputs.by_node[node]->segment_overhead.count();
    for (std::size_t link = 0; link < top; ++link) {
      std::set<TensorId> crossing(graph_.outputs.begin(), graph_.outputs.end());
      for (std::size_t i = 0; i < ops_.size(); ++i)
        if (place_[i] > link) crossing.insert(graph_.op(ops_[i]).inputs.begin(), graph_.op(ops_[i]).inputs.end());
      double up = 0, back = 0;
      for (const TensorId id : crossing)
        if (made_at(id) <= link) up += static_cast<double>(graph_.tensor(id).bytes);
      for (const TensorId id : graph_.outputs) back += static_cast<double>(graph_.tensor(id).bytes);
      const Link& own = sample_.cluster.links[link];
      sum += own.rtt.count() + 1e3 * up / own.bytes_per_s + 1e3 * back / own.back_bytes_per_s;
    }
    return sum;
  }

  const Sample& sample_;
  const Graph& graph_;
  std::vector<OpId> ops_;
  std::vector<double> times_;  // [op * nodes + node]
  std::vector<std::size_t> place_;
  double best_ = 0;
};

TEST(OpCuts, ThePlanIsTheBestPlacementOfOps) {
  Dice dice(5);
  int inside = 0;
  for (int round = 0; round < rounds(8000); ++round) {
    Sample sample = make_sample(dice);
    const double best = Referee(sample).best();
    const PlanRequest request{.cost = sample.inputs.cost(sample.cluster), .walks = Walks::kUpOnly};
    const auto plan = plan_by_ops(request, sample.loaded, sample.inputs);
    ASSERT_TRUE(plan) << plan.error().message;
    ASSERT_NEAR(plan->values.latency_ms, best, 1e-9 * best) << "round " << round;
    ASSERT_EQ(plan->plan.chain_sha256, sample.loaded.chain.sha256);
    ASSERT_EQ(plan->plan.inner_cuts, sample.loaded.chain.inner_cuts);
    inside += plan->plan.inner_cuts.empty() ? 0 : 1;
  }
  EXPECT_GT(inside, rounds(60));
}

// System: a block of two ops and the profile of its chain, with a codec. Expectation: its time divides as its ops do, and what
// was not measured at the new cut is no reason to use it.
TEST(OpCuts, WhatAProfileSaysOfANewCut) {
  const test::Cutting diamond = test::cut(test::diamond_model());
  const Chain finer = with_cuts(diamond.model.graph(), diamond.chain, {{"left", "right"}}).value();
  Profile profile{.blocks = {{.name = "top", .time = Millis{1}},
                             {.name = "sum", .time = Millis{8}, .op_shares = {0.25, 0.25, 0.5}},
                             {.name = "y", .time = Millis{2}}},
                  .cuts = {{16}, {16, Millis{0.5}, Millis{-0.25}}, {16, Millis{0.75}, Millis{0.125}}, {16}}};
  profile.codecs.push_back({.name = "int8",
                            .bytes = {4, 4, 4, 4},
                            .encode = std::vector(4, Millis{2}),
                            .decode = std::vector(4, Millis{1}),
                            .max_abs_error = {0, 1, 2, 3},
                            .max_rel_error = {0, 1, 2, 3},
                            .rms_rel_error = {0, 1, 2, 3},
                            .top1_agreement = {1, 1, 1, 1}});
  const Profile cut = cut_further(profile, diamond.chain, finer);
  ASSERT_EQ(cut.blocks.size(), 4u);
  EXPECT_EQ(cut.blocks[1].time, Millis{4});
  EXPECT_EQ(cut.blocks[1].op_shares, std::vector<double>({0.5, 0.5}));
  EXPECT_EQ(cut.blocks[2].time, Millis{4});
  EXPECT_EQ(cut.cuts[2], (CutProfile{32, Millis{0.75}, Millis{0.125}}));
  EXPECT_EQ(cut.cuts[3], profile.cuts[2]);
  const CodecProfile& codec = cut.codecs.at(0);
  EXPECT_EQ(codec.bytes, std::vector<Bytes>({4, 4, 8, 4, 4}));
  EXPECT_EQ(codec.encode[2], Millis{4});
  EXPECT_TRUE(std::isinf(codec.max_rel_error[2]));
  EXPECT_EQ(codec.max_rel_error[3], 2);
  EXPECT_EQ(codec.top1_agreement[2], 0);
  // A profile that says it of fewer ops or more than there are.
  for (const std::vector<double>& shares : {std::vector<double>(), std::vector<double>(100, 0.01)}) {
    profile.blocks[1].op_shares = shares;
    EXPECT_NEAR(cut_further(profile, diamond.chain, finer).blocks[1].time.count(), 8 * 2. / 3, 1e-12);
    const Cluster one{.nodes = {{.name = "n"}}};
    EXPECT_FALSE(op_table(diamond.model.graph(), diamond.chain, {.cluster = &one, .profiles = {&profile}}));
  }
}

}  // namespace
}  // namespace tideline
