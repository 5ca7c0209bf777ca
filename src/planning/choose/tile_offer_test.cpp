// Goal: tiles are offered where they fit and answer soonest, as tiles are. Method: networks whose tiles are made, against the
// arithmetic on profiles; a network whose first layers are too large for any board; relations that must hold for any site: more
// bandwidth and one more node never make the offer later.
#include "planning/choose/tile_offer.h"

#include <random>

#include <gtest/gtest.h>

#include "core/base/rounds_fixture.h"
#include "models/model/test_models.h"
#include "models/tiles/overlaps.h"
#include "models/tiles/tiling.h"
#include "planning/choose/tile_shape.h"
#include "planning/planner/planner.h"

namespace tideline {
namespace {

constexpr Bytes kSmall = 5'000'000;

// Two convolutions over 16 channels of 256 x 256 points, 4.2 MB each, and a pool.
onnx::ModelProto wide_network() {
  onnx::ModelProto model = test::empty_model();
  test::add_input(model, "x", {1, 3, 256, 256});
  const auto convolve = [&](const std::string& from, const std::string& to, std::int64_t channels) {
    test::add_weight(model, to + ".w", {16, channels, 3, 3}, 0.01F);
    onnx::NodeProto* node = test::add_node(model, "Conv", {from, to + ".w"}, {to});
    test::set_ints(node, "kernel_shape", {3, 3});
    test::set_ints(node, "pads", {1, 1, 1, 1});
  };
  convolve("x", "a", 3);
  convolve("a", "b", 16);
  onnx::NodeProto* pool = test::add_node(model, "MaxPool", {"b"}, {"y"});
  test::set_ints(pool, "kernel_shape", {8, 8});
  test::set_ints(pool, "strides", {8, 8});
  test::add_output(model, "y", {1, 16, 32, 32});
  return model;
}

LoadedModel wide() { return load_model_bytes(wide_network().SerializeAsString(), "wide", {.threads = 1}, {}).value(); }

// As if every operation took as long as any other.
Profile profile_of(const LoadedModel& loaded) {
  Profile profile{.model_sha256 = loaded.chain.model_sha256, .chain_sha256 = loaded.chain.sha256};
  for (const Cut& cut : loaded.chain.cuts) profile.cuts.push_back({.bytes = cut.bytes});
  for (const Block& block : loaded.chain.blocks)
    profile.blocks.push_back({.name = block.name,
                              .time = Millis{static_cast<double>(block.flops) / 1e7},
                              .parameter_bytes = block.parameter_bytes,
                              .activation_bytes = block.activation_bytes});
  add_reach(loaded, profile);
  return profile;
}

// `boards` beside the source, each on a link of its own.
Cluster star(std::size_t boards, double bytes_per_s) {
  Cluster cluster{.nodes = {{.name = "gateway"}}, .links = {}};
  for (std::size_t i = 1; i <= boards; ++i) {
    cluster.nodes.push_back({.name = "board" + std::to_string(i)});
    cluster.links.push_back({.from = NodeId{0},
                             .to = NodeId{static_cast<std::uint32_t>(i)},
                             .bytes_per_s = bytes_per_s,
                             .back_bytes_per_s = bytes_per_s,
                             .rtt = Millis{1}});
  }
  return cluster;
}

CostInput cost_of(const Cluster& cluster, const Profile& profile) {
  return {.cluster = &cluster, .profiles = std::vector<const Profile*>(cluster.nodes.size(), &profile)};
}

TEST(TileOffer, FitsWhereNoPlanDoes) {
  const LoadedModel loaded = wide();
  const Profile profile = profile_of(loaded);
  Cluster cluster = star(2, 1e8);
  for (Node& node : cluster.nodes) node.memory_bytes = kSmall;
  const CostInput cost = cost_of(cluster, profile);
  const auto plan = run_planner({.cost = cost}, "auto");
  ASSERT_FALSE(plan);
  ASSERT_EQ(plan.error().code, ErrorCode::kInfeasible);

  const auto offer = offer_tiles(cost);
  ASSERT_TRUE(offer);
  EXPECT_EQ(offer->nodes, (std::vector<std::string>{"gateway", "board1", "board2"}));
  EXPECT_LE(offer->bytes_each, kSmall);
  const auto tiling = best_tiling(loaded.model, loaded.chain, offer->grid, offer->last_block, 3);
  ASSERT_TRUE(tiling) << tiling.error().message;
  EXPECT_LE(tiling->part.tile_bytes + tiling->part.parameter_bytes, kSmall);
  // With more memory never later; with too little for any tile, nothing.
  for (Node& node : cluster.nodes) node.memory_bytes = 4 * kSmall;
  const auto roomy = offer_tiles(cost);
  ASSERT_TRUE(roomy);
  EXPECT_LE(roomy->latency, offer->latency);
  for (Node& node : cluster.nodes) node.memory_bytes = 20'000;
  EXPECT_FALSE(offer_tiles(cost));
}

TEST(TileOffer, ReckonsWithTilesAsTheyAre) {
  const LoadedModel loaded = wide();
  const Profile profile = profile_of(loaded);
  const std::uint32_t last = loaded.chain.block_count() - 1;
  const TileArithmetic arithmetic(profile, 0, last, 5);
  double all = 0;
  for (const BlockProfile& block : profile.blocks) all += block.time.count();
  const auto work_of = [&](const TileShapes& shapes) {
    double work = 0;
    for (const TileShape& shape : shapes.kinds)
      for (std::size_t i = 0; i < shape.shares.size(); ++i)
        work += static_cast<double>(shape.count) * shape.shares[i] * profile.blocks[i].time.count() / all;
    return work;
  };
  for (const TileGrid grid : {TileGrid{2, 2}, TileGrid{1, 4}, TileGrid{5, 3}}) {
    SCOPED_TRACE(std::to_string(grid.rows) + "x" + std::to_string(grid.columns));
    const TiledPart alone = make_tiles(loaded.model, loaded.chain, 0, last, grid).value();
    const TileShapes shapes = arithmetic.shapes(grid, false).value();
    EXPECT_EQ(shapes.kinds[0].count, alone.tiles.size());
    EXPECT_NEAR(work_of(shapes), alone.work, 1e-6);
    const std::int64_t points = alone.rows.length * alone.columns.length;
    EXPECT_NEAR(shapes.kinds[0].sent_bytes, 3.0 * sizeof(float) * static_cast<double>(points), 1);
    const OverlapTiles sharing = make_overlap_tiles(loaded.model, loaded.chain, 0, last, grid).value();
    const TileShapes shared = arithmetic.shapes(grid, true).value();
    double work = 0;
    for (const OverlapTiles::Tile& tile : sharing.tiles) work += tile.sharing ? tile.sharing->work : tile.alone.work;
    // Means over the tiles of both colours.
    EXPECT_NEAR(work_of(shared), work, 0.01);
    const double handed = static_cast<double>(sharing.handed_bytes);
    const double result = static_cast<double>(profile.cuts.back().bytes) / static_cast<double>(sharing.tiles.size());
    EXPECT_NEAR((shared.kinds[0].back_bytes - result) * static_cast<double>(shared.kinds[0].count), handed, 0.15 * handed);
  }
}

TEST(TileOffer, ThreeBoardsShareTheWork) {
  const Profile profile = profile_of(wide());
  Millis whole{0};
  for (const BlockProfile& block : profile.blocks) whole += block.time;
  const Cluster cluster = star(2, 1e10);
  const auto offer = offer_tiles(cost_of(cluster, profile));
  ASSERT_TRUE(offer);
  EXPECT_GT(offer->latency, whole / 3);
  EXPECT_LT(offer->latency, whole / 2);
}

TEST(TileOffer, ItsEstimateHasEachNodeAndLink) {
  const Profile profile = profile_of(wide());
  const Cluster cluster = star(2, 1e10);
  for (const TileConstraints& how : {TileConstraints{.grid = TileGrid{3, 1}}, TileConstraints{.is_strips = true}}) {
    const auto offer = offer_tiles(cost_of(cluster, profile), how);
    ASSERT_TRUE(offer);
    EXPECT_EQ(offer, offer_tiles(cost_of(cluster, profile), how));
    EXPECT_EQ(offer->nodes.size(), 3U);
    EXPECT_EQ(offer->estimate.hops.size(), 2U);
    EXPECT_NEAR(offer->estimate.bill.latency_ms(), offer->latency.count(), 1e-9);
    const double whole = segment_time(profile, 0, 2).count();
    for (const Bill::NodeShare& node : offer->estimate.bill.nodes) EXPECT_NEAR(node.busy_ms, whole / 3, whole / 10);
  }
}

TEST(TileOffer, IsTheSameAtAnyCutWidth) {
  onnx::ModelProto model = wide_network();
  model.mutable_graph()->clear_output();
  test::add_node(model, "Sigmoid", {"y"}, {"gate"});
  test::add_node(model, "Mul", {"y", "gate"}, {"silu"});
  test::add_output(model, "silu", {1, 16, 32, 32});
  const Cluster cluster = star(2, 1e9);
  std::vector<double> latencies;
  for (const std::uint32_t width : {1U, 4U}) {
    const LoadedModel loaded = load_model_bytes(model.SerializeAsString(), "wide", {.cut_width = width}, {}).value();
    const Profile profile = profile_of(loaded);
    const auto offer = offer_tiles(cost_of(cluster, profile), {.last_block = loaded.chain.block_count() - 1}, loaded);
    ASSERT_TRUE(offer) << offer.error().message;
    latencies.push_back(offer->latency.count());
    if (width > 1) {
      EXPECT_FALSE(offer_tiles(cost_of(cluster, profile), {.last_block = 3}));
    }
  }
  EXPECT_NEAR(latencies[0], latencies[1], 1e-6);
}

TEST(TileOffer, MoreBandwidthAndMoreNodesNeverMakeItLater) {
  const Profile profile = profile_of(wide());
  for (std::uint32_t seed = 1; seed <= static_cast<std::uint32_t>(rounds(40)); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    std::mt19937 random(seed);
    const auto any = [&](double least, double most) { return std::uniform_real_distribution<double>(least, most)(random); };
    // A tree: boards behind others share their links.
    Cluster cluster{.nodes = {{.name = "gateway", .slowdown = any(1, 4)}}, .links = {}};
    const auto add = [&](double slowdown) {
      const auto node = static_cast<std::uint32_t>(cluster.nodes.size());
      const auto parent = std::uniform_int_distribution<std::uint32_t>(0, node - 1)(random);
      cluster.nodes.push_back({.name = "n" + std::to_string(node), .slowdown = slowdown});
      cluster.links.push_back({.from = NodeId{parent},
                               .to = NodeId{node},
                               .bytes_per_s = std::pow(10.0, any(5.5, 8.5)),
                               .back_bytes_per_s = std::pow(10.0, any(5.5, 8.5)),
                               .rtt = Millis{any(0, 3)}});
    };
    for (int boards = std::uniform_int_distribution<int>(1, 5)(random); boards > 0; --boards) add(any(1, 4));
    const auto latency = [&] { return offer_tiles(cost_of(cluster, profile))->latency.count(); };
    // It is found by halving.
    const double before = latency() * (1 + 1e-6);
    const Cluster first = cluster;
    for (Link& link : cluster.links) {
      const Link as_it_was = link;
      link.bytes_per_s *= any(1, 10);
      link.back_bytes_per_s *= any(1, 10);
      EXPECT_LE(latency(), before) << "bandwidth";
      link = as_it_was;
    }
    add(cluster.nodes.back().slowdown);
    EXPECT_LE(latency(), before) << "a further node";
  }
}

}  // namespace
}  // namespace tideline
