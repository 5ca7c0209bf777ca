// Goal: tiles that hand their overlaps on merge to the whole, for any convolutional network, and compute nothing twice but where
// diagonal neighbours meet. Method: random networks with branches, strides and all kinds of padding, run by the engine both ways;
// the work of all tiles against what follows from the layers by hand; damaged overlaps.
#include "models/tiles/overlaps.h"

#include <cmath>
#include <numeric>

#include "core/base/rounds_fixture.h"
#include "models/tiles/merge_fixture.h"

namespace tideline {
namespace {

TEST(OverlapTiles, MergeToTheWholeForAnyNetwork) {
  const auto engine = make_engine({}).value();
  int tried = 0;
  for (std::uint32_t seed = 1; seed <= static_cast<std::uint32_t>(rounds(300)); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    const auto network = known(*engine, random_network(seed));
    if (!network) continue;  // a picture that has become too small for the next kernel
    std::mt19937 random(seed);
    const auto parts = [&] { return std::uniform_int_distribution<std::uint32_t>(1, 3)(random); };
    const auto part = make_overlap_tiles(network->model, network->chain, 0, network->chain.block_count() - 1,
                                         {.rows = parts(), .columns = parts()});
    if (!part) {
      EXPECT_NE(part.error().code, ErrorCode::kInternal);
      continue;
    }
    const std::vector<Tensor> inputs = seeded_inputs(network->model, seed).value();
    const Tensor whole = run(*engine, network->model.onnx_bytes().value(), inputs);
    for (const std::size_t alone : {100, 3})
      EXPECT_LE(largest_difference(whole, merge(*engine, *part, inputs[0].data.span(), alone)), 1e-5) << alone;
    ++tried;
  }
  EXPECT_GE(tried, rounds(300) / 4);
}

struct Work {
  double alone = 0;
  double sharing = 0;
};
Work work_of(const OverlapTiles& part) {
  Work work;
  for (const OverlapTiles::Tile& tile : part.tiles) {
    work.alone += tile.alone.work;
    work.sharing += tile.hands_on ? tile.alone.work : tile.sharing->work;
  }
  return work;
}

TEST(OverlapTiles, ComputeNothingTwiceButWhereDiagonalNeighboursMeet) {
  // Kernel, channels and side of each layer, and by how many points tiles look beyond their own part of its result.
  struct Layer {
    double kernel, channels, side, beyond;
  };
  const std::vector<Layer> layers{{3, 8, 96, 6}, {3, 16, 48, 2}, {1, 8, 48, 2}, {3, 16, 48, 1}, {3, 8, 48, 0}};
  NetworkBuilder network(1);
  test::add_input(network.model, "x", {1, 3, 96, 96});
  std::string last = "x";
  std::int64_t channels = 3;
  double all = 0;
  double twice = 0;
  for (std::size_t i = 0; i < layers.size(); ++i) {
    const auto [kernel, made, side, beyond] = layers[i];
    const auto k = static_cast<std::int64_t>(kernel);
    last = network.convolution(last, channels, static_cast<std::int64_t>(made), {k, k}, {k / 2, k / 2, k / 2, k / 2});
    const double each = kernel * kernel * static_cast<double>(channels) * made;
    all += each * side * side;
    twice += each * 4 * beyond * beyond;
    channels = static_cast<std::int64_t>(made);
    if (i == 0) last = network.pool("MaxPool", last, 2, 2, {0, 0, 0, 0});
  }
  test::add_node(network.model, "Identity", {last}, {"y"});
  test::add_output(network.model, "y", {1, channels, 48, 48});
  const auto engine = make_engine({}).value();
  const auto model = known(*engine, network.model).value();
  const auto tiles = [&](const TileGrid& grid) {
    return work_of(make_overlap_tiles(model.model, model.chain, 0, model.chain.block_count() - 1, grid).value());
  };
  // In a row no two of the first colour meet.
  EXPECT_NEAR(tiles({.rows = 1, .columns = 3}).sharing, 1, 1e-9);
  EXPECT_NEAR(tiles({.rows = 3, .columns = 1}).sharing, 1, 1e-9);
  // At each of the four corners between nine tiles two do.
  const Work nine = tiles({.rows = 3, .columns = 3});
  EXPECT_NEAR(nine.sharing, 1 + 4 * twice / all, 2e-3);  // the pool and the additions count a little
  EXPECT_GT(nine.alone, 1.15);
}

TEST(OverlapTiles, DamagedOverlapsAreRefused) {
  const auto engine = make_engine({}).value();
  NetworkBuilder network(1);
  test::add_input(network.model, "x", {1, 2, 24, 24});
  const std::string seen = network.convolution("x", 2, 3, {3, 3}, {1, 1, 1, 1});
  test::add_node(network.model, "Identity", {network.convolution(seen, 3, 2, {3, 3}, {1, 1, 1, 1})}, {"y"});
  test::add_output(network.model, "y", {1, 2, 24, 24});
  const auto model = known(*engine, network.model).value();
  const OverlapTiles part =
      make_overlap_tiles(model.model, model.chain, 0, model.chain.block_count() - 1, {.columns = 2}).value();
  const std::vector<Tensor> inputs = seeded_inputs(model.model, 1).value();
  const std::span<const std::byte> picture = inputs[0].data.span();
  const auto session = engine->load_onnx(part.onnx, {}).value();
  Outputs made = run_all(*session, overlap_inputs(part, part.tiles[0].alone, picture, {}).value());
  const auto taken = [&](const Outputs* left) {
    return overlap_inputs(part, *part.tiles[1].sharing, picture, {nullptr, nullptr, left, nullptr});
  };
  EXPECT_TRUE(taken(&made));
  EXPECT_FALSE(taken(nullptr));
  Tensor result{.spec = part.output, .data = Buffer(byte_size(part.output.dtype, part.output.shape).value())};
  made.front().spec.shape[3] -= 1;
  EXPECT_FALSE(place_overlap_tile(part, part.tiles[0], made.front(), result.data.span()));
  made.resize(1);
  EXPECT_FALSE(taken(&made));

  const auto fine = make_overlap_tiles(model.model, model.chain, 0, model.chain.block_count() - 1, {.rows = 24});
  ASSERT_FALSE(fine);
  EXPECT_EQ(fine.error().code, ErrorCode::kUnsupported);
}

}  // namespace
}  // namespace tideline
