// Goal: the period of a graph over a pool of devices is the least that there is, and its bound a bound.
// Method: seeded random graphs, small enough to try every division into contiguous parts.
#include "planning/planner/search/graph_period.h"
#include "core/base/rounds_fixture.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include <gtest/gtest.h>

#include "planning/planner/search/graph_reduce.h"
#include "random_graph.h"

namespace tideline::graph_period {
namespace {

GraphPool random_pool(Dice& dice, std::uint32_t ops) {
  GraphPool pool;
  pool.graph.ops = ops;
  for (std::uint32_t i = 0; i < ops; ++i)
    pool.graph.tensors.push_back({.maker = i, .bytes = dice.below(3) == 0 ? 0 : dice.whole(6), .readers = {}});
  for (const auto& [from, to] : random_edges(dice, ops)) pool.graph.tensors[from].readers.push_back(to);
  GraphPool::Kind fast{.count = 1 + dice.below(3), .work = {}, .transfer = 1, .size_max = std::nullopt};
  GraphPool::Kind slow{.count = dice.below(2), .work = {}, .transfer = 0, .size_max = std::nullopt};
  if (dice.below(2) == 0) fast.size_max = 10 + dice.whole(30);
  for (std::uint32_t i = 0; i < ops; ++i) {
    const bool is_free = dice.below(4) == 0;
    fast.work.push_back(is_free ? 0 : dice.whole(12));
    slow.work.push_back(is_free ? 0 : 1 + dice.whole(40));
    if (dice.below(12) == 0 && slow.count > 0) fast.work.back() = std::numeric_limits<double>::infinity();
    pool.size.push_back(is_free ? 0 : dice.whole(8));
  }
  pool.kinds = {fast, slow};
  return pool;
}

// Every way to give each op a device: contiguous when the devices' edges among each other have no cycle.
class PoolReferee {
 public:
  explicit PoolReferee(const GraphPool& pool) : pool_(pool), device_of_(pool.graph.ops) {
    for (std::uint32_t kind = 0; kind < pool.kinds.size(); ++kind)
      for (std::uint32_t i = 0; i < pool.kinds[kind].count; ++i) kinds_.push_back(kind);
  }
  double least() {
    place(0);
    return best_;
  }
  // Infinite for what is no placement.
  double value(const std::vector<std::uint32_t>& device_of, const std::vector<std::uint32_t>& kinds) const {
    const std::size_t devices = kinds.size();
    std::vector<double> load(devices, 0), size(devices, 0);
    std::vector<std::vector<bool>> before(devices, std::vector<bool>(devices, false));
    for (std::uint32_t op = 0; op < pool_.graph.ops; ++op) {
      load[device_of[op]] += pool_.kinds[kinds[device_of[op]]].work[op];
      size[device_of[op]] += pool_.size[op];
    }
    for (const OpGraph::Tensor& tensor : pool_.graph.tensors) {
      std::vector<bool> enters(devices, false);
      for (const std::uint32_t reader : tensor.readers)
        if (device_of[reader] != device_of[tensor.maker]) enters[device_of[reader]] = true;
      bool leaves = false;
      for (std::size_t device = 0; device < devices; ++device) {
        if (!enters[device]) continue;
        leaves = before[device_of[tensor.maker]][device] = true;
        load[device] += pool_.kinds[kinds[device]].transfer * tensor.bytes;
      }
      if (leaves) load[device_of[tensor.maker]] += pool_.kinds[kinds[device_of[tensor.maker]]].transfer * tensor.bytes;
    }
    for (std::size_t k = 0; k < devices; ++k)
      for (std::size_t i = 0; i < devices; ++i)
        for (std::size_t j = 0; j < devices; ++j)
          if (before[i][k] && before[k][j]) before[i][j] = true;
    double worst = 0;
    for (std::size_t device = 0; device < devices; ++device) {
      const auto& most = pool_.kinds[kinds[device]].size_max;
      if (before[device][device] || (most && size[device] > *most)) return std::numeric_limits<double>::infinity();
      worst = std::max(worst, load[device]);
    }
    return worst;
  }

 private:
  void place(std::uint32_t op) {
    if (op == pool_.graph.ops) {
      best_ = std::min(best_, value(device_of_, kinds_));
      return;
    }
    for (std::uint32_t device = 0; device < kinds_.size(); ++device) {
      device_of_[op] = device;
      place(op + 1);
    }
  }
  const GraphPool& pool_;
  std::vector<std::uint32_t> kinds_, device_of_;
  double best_ = std::numeric_limits<double>::infinity();
};

TEST(GraphPeriod, APoolsPeriodIsTheLeastOfAllContiguousPlacements) {
  Dice dice(4);
  int possible = 0, impossible = 0;
  for (int round = 0; round < rounds(2000); ++round) {
    const GraphPool pool = random_pool(dice, 2 + dice.below(5));
    PoolReferee referee(pool);
    const double least = referee.least();
    const auto found = pool_period(pool, {});
    if (!std::isfinite(least)) {
      EXPECT_FALSE(found) << "round " << round;
      ++impossible;
      continue;
    }
    ++possible;
    ASSERT_TRUE(found) << "round " << round << ": " << found.error().message;
    ASSERT_NEAR(found->period, least, 1e-9 * (1 + least)) << "round " << round;
    EXPECT_EQ(found->bound, found->period);
    // Its own placement is worth what it says, with parts as devices.
    EXPECT_NEAR(referee.value(found->part, found->kind), found->period, 1e-9 * (1 + least)) << "round " << round;
  }
  EXPECT_GT(possible, rounds(1000));
  EXPECT_GT(impossible, 0);
}

// Out of patience it still has an answer, and a bound below the best.
TEST(GraphPeriod, NeverWithoutABound) {
  Dice dice(5);
  int cut_short = 0;
  for (int round = 0; round < rounds(60); ++round) {
    GraphPool pool = random_pool(dice, 30);
    for (GraphPool::Kind& kind : pool.kinds) kind.size_max.reset();
    pool.kinds[0].count = 4;
    const auto best = pool_period(pool, {});
    ASSERT_TRUE(best) << best.error().message;
    const auto soon = pool_period(pool, {.parts_max = 3000});
    ASSERT_TRUE(soon) << soon.error().message;
    EXPECT_LE(soon->bound, best->period * (1 + 1e-9));
    EXPECT_GE(soon->period, best->period * (1 - 1e-9));
    cut_short += soon->bound < soon->period;
  }
  EXPECT_GT(cut_short, rounds(5));
}

TEST(GraphReduce, FreeOpsJoinTheirNeighbours) {
  // 0 -> 1 -> 2 with 1 free and its tensor no larger than its input's; 3 is free, reads 2 and is read by nobody; 4 is free, from
  // nothing, and what it makes has no bytes.
  OpGraph graph{.ops = 5, .tensors = {}};
  graph.tensors = {{.maker = 0, .bytes = 8, .readers = {1}},
                   {.maker = 1, .bytes = 8, .readers = {2}},
                   {.maker = 2, .bytes = 5, .readers = {3}},
                   {.maker = 4, .bytes = 0, .readers = {0, 2}}};
  const ReducedGraph reduced = without_free_ops(graph, {false, true, false, true, true});
  EXPECT_EQ(reduced.graph.ops, 2u);
  EXPECT_EQ(reduced.group, (std::vector<std::uint32_t>{0, 0, 1, 1, OpGraph::kOutside}));
  ASSERT_EQ(reduced.graph.tensors.size(), 1u);
  EXPECT_EQ(reduced.graph.tensors[0].bytes, 8);
}

}  // namespace
}  // namespace tideline::graph_period
