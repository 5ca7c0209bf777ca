// Goal: every tile is computed whatever becomes of the workers, and by those who are free. Method: workers that are fast, slow,
// frozen or fail, on a part whose result is known; orders of stealing that differ from run to run.
#include "models/tiles/tile_crew.h"

#include <atomic>
#include <cstring>
#include <random>

#include "models/tiles/random_network_fixture.h"

namespace tideline {
namespace {

using namespace std::chrono_literals;

// The picture itself, in tiles of 2 x 2 points.
std::shared_ptr<const TiledPart> mirror(std::int64_t side) {
  TiledPart part;
  part.input = part.output = {.name = "x", .dtype = DType::kFloat32, .shape = {1, 1, side, side}};
  part.rows = part.columns = {.scale = 1, .before = 0, .length = 2};
  part.height = part.width = 2;
  for (std::int64_t row = 0; row < side; row += 2)
    for (std::int64_t column = 0; column < side; column += 2) part.tiles.push_back({row, column});
  return std::make_shared<const TiledPart>(std::move(part));
}

Tensor picture(std::int64_t side) {
  Tensor tensor{.spec = {.name = "x", .dtype = DType::kFloat32, .shape = {1, 1, side, side}},
                .data = Buffer(static_cast<std::size_t>(side * side) * sizeof(float))};
  for (std::int64_t i = 0; i < side * side; ++i) {
    const float value = static_cast<float>(i);
    std::memcpy(tensor.data.data() + static_cast<std::size_t>(i) * sizeof(float), &value, sizeof(value));
  }
  return tensor;
}

std::vector<Tensor> same(const std::vector<Tensor>& inputs) {
  std::vector<Tensor> outputs;
  outputs.push_back({inputs[0].spec, Buffer::copy_of(inputs[0].data.span())});
  return outputs;
}

TileCrew::Worker after(std::string name, std::chrono::milliseconds time) {
  return {std::move(name), [time](const std::vector<Tensor>& inputs, const CancelToken& cancel) -> Result<std::vector<Tensor>> {
            if (cancel.wait_for(time)) return Error{ErrorCode::kCancelled, "not wanted"};
            return same(inputs);
          }};
}
TileCrew::Worker frozen(std::string name) {
  return {std::move(name), [](const std::vector<Tensor>&, const CancelToken& cancel) -> Result<std::vector<Tensor>> {
            cancel.wait_for(1min);
            return Error{ErrorCode::kDisconnected, "it is gone"};
          }};
}
// Works for so many tiles.
TileCrew::Worker dying(std::string name, int tiles) {
  const auto left = std::make_shared<std::atomic<int>>(tiles);
  return {std::move(name), [left](const std::vector<Tensor>& inputs, const CancelToken&) -> Result<std::vector<Tensor>> {
            if (--*left < 0) return Error{ErrorCode::kDisconnected, "it is gone"};
            return same(inputs);
          }};
}

void expect_whole(const Result<TileCrew::Answer>& answer, std::int64_t side) {
  ASSERT_TRUE(answer) << answer.error().message;
  const Tensor wanted = picture(side);
  ASSERT_EQ(answer->output.data.size(), wanted.data.size());
  EXPECT_EQ(std::memcmp(answer->output.data.data(), wanted.data.data(), wanted.data.size()), 0);
  std::size_t tiles = 0;
  for (const TileCrew::Share& share : answer->shares) tiles += share.tiles;
  EXPECT_EQ(tiles, static_cast<std::size_t>(side * side / 4));
}

TEST(TileCrew, FastWorkersTakeMore) {
  std::atomic<int> fast_tiles{0};
  const auto fast = [&](const std::vector<Tensor>& inputs, const CancelToken&) -> Result<std::vector<Tensor>> {
    ++fast_tiles;
    return same(inputs);
  };
  // One of its tiles takes as long as five of the other's, however the threads are scheduled.
  const auto slow = [&](const std::vector<Tensor>& inputs, const CancelToken& cancel) -> Result<std::vector<Tensor>> {
    for (const int end = fast_tiles + 5; fast_tiles < end;)
      if (cancel.wait_for(1ms)) return Error{ErrorCode::kCancelled, "not wanted"};
    return same(inputs);
  };
  TileCrew crew({{"slow", slow}, {"fast", fast}});
  for (int run = 0; run < 3; ++run) {
    const auto answer = crew.run(mirror(12), picture(12), SteadyTime::max(), {});
    expect_whole(answer, 12);
    EXPECT_GT(answer->shares[1].tiles, answer->shares[0].tiles);
  }
}

TEST(TileCrew, AWorkerThatWasSlowOnceGetsTilesAgain) {
  const auto calls = std::make_shared<std::atomic<int>>(0);
  TileCrew::Worker waking{"waking", [calls](const std::vector<Tensor>& inputs, const CancelToken& cancel) {
                            cancel.wait_for(++*calls == 1 ? 300ms : 1ms);
                            return Result<std::vector<Tensor>>(same(inputs));
                          }};
  TileCrew crew({after("steady", 1ms), std::move(waking)});
  // How soon it does is tested on the scheduler, in virtual time.
  for (int run = 0; run < 3000 && *calls <= 3; ++run) expect_whole(crew.run(mirror(8), picture(8), SteadyTime::max(), {}), 8);
  EXPECT_GT(*calls, 3);
}

TEST(TileCrew, AWorkerThatDiesOrHangsIsDoneWithout) {
  TileCrew crew({after("well", 1ms), dying("dying", 3), frozen("frozen")});
  const auto first = crew.run(mirror(8), picture(8), SteadyTime::max(), {});
  expect_whole(first, 8);
  EXPECT_GE(first->taken_over, 1u);
  EXPECT_EQ(first->shares[2].tiles, 0u);
  expect_whole(crew.run(mirror(20), picture(20), SteadyTime::max(), {}), 20);
}

// Computes with the engine, for so many tiles.
TileCrew::Worker computing(std::string name, const std::shared_ptr<Session>& session, int tiles,
                           std::chrono::milliseconds time = 0ms) {
  const auto left = std::make_shared<std::atomic<int>>(tiles);
  return {std::move(name), [=](const std::vector<Tensor>& inputs, const CancelToken& cancel) -> Result<std::vector<Tensor>> {
            if (--*left < 0) return Error{ErrorCode::kDisconnected, "it is gone"};
            if (cancel.wait_for(time)) return Error{ErrorCode::kCancelled, "not wanted"};
            return run_all(*session, inputs);
          }};
}

TEST(TileCrew, HandsOverlapsOnWhateverBecomesOfWorkers) {
  const auto engine = make_engine({}).value();
  NetworkBuilder network(1);
  test::add_input(network.model, "x", {1, 2, 40, 40});
  const std::string seen = network.convolution("x", 2, 3, {3, 3}, {1, 1, 1, 1});
  test::add_node(network.model, "Identity", {network.convolution(seen, 3, 2, {3, 3}, {1, 1, 1, 1})}, {"y"});
  test::add_output(network.model, "y", {1, 2, 40, 40});
  const auto model = known(*engine, network.model).value();
  const auto part = std::make_shared<const OverlapTiles>(
      make_overlap_tiles(model.model, model.chain, 0, model.chain.block_count() - 1, {.rows = 4, .columns = 5}).value());
  const std::vector<Tensor> inputs = seeded_inputs(model.model, 1).value();
  const Tensor whole = run(*engine, model.model.onnx_bytes().value(), inputs);
  const std::shared_ptr<Session> session = engine->load_onnx(part->onnx, {}).value();
  const auto answer_of = [&](std::vector<TileCrew::Worker> workers) {
    TileCrew crew(std::move(workers));
    auto answer = crew.run(part, {inputs[0].spec, Buffer::copy_of(inputs[0].data.span())}, SteadyTime::max(), {});
    EXPECT_TRUE(answer) << answer.error().message;
    EXPECT_LE(largest_difference(whole, answer->output), 1e-5);
    return std::move(*answer);
  };
  const TileCrew::Answer one = answer_of({computing("one", session, 1000)});
  EXPECT_EQ(one.shared, 10u);
  EXPECT_LT(one.work, 1.05);
  const TileCrew::Answer all =
      answer_of({computing("well", session, 1000, 1ms), computing("dying", session, 3), frozen("frozen")});
  EXPECT_GT(all.shared, 0u);
  EXPECT_EQ(all.shares[0].tiles + all.shares[1].tiles, 20u);
  // What it hands on is not what was asked for: its neighbours compute everything themselves.
  TileCrew::Worker careless = computing("careless", session, 1000);
  careless.compute = [compute = careless.compute](const std::vector<Tensor>& tile, const CancelToken& cancel) {
    auto made = compute(tile, cancel);
    made->resize(1);
    return made;
  };
  EXPECT_EQ(answer_of({careless}).shared, 0u);
}

TEST(TileCrew, SourcesThatShareWorkersGetTheUntiledResultBitForBit) {
  constexpr std::size_t kSources = 3, kWorkers = 5, kDying = 3, kFrozen = 4;
  const auto engine = make_engine({}).value();
  NetworkBuilder network(1);
  test::add_input(network.model, "x", {1, 2, 24, 24});
  const std::string seen = network.convolution("x", 2, 3, {3, 3}, {1, 1, 1, 1});
  test::add_node(network.model, "Identity", {network.convolution(seen, 3, 2, {3, 3}, {1, 1, 1, 1})}, {"y"});
  test::add_output(network.model, "y", {1, 2, 24, 24});
  const auto model = known(*engine, network.model).value();
  const auto part = std::make_shared<const TiledPart>(
      make_tiles(model.model, model.chain, 0, model.chain.block_count() - 1, {.rows = 3, .columns = 3}).value());
  std::atomic<std::size_t> stolen = 0;
  for (std::uint32_t seed = 0; seed < 4; ++seed) {
    const auto pool = std::make_shared<TilePool>();
    const auto run_source = [&](std::uint32_t source) {
      SCOPED_TRACE("seed " + std::to_string(seed) + ", source " + std::to_string(source));
      std::vector<TileCrew::Worker> workers;
      for (std::uint32_t i = 0; i < kWorkers; ++i) {
        TileCrew::Worker worker = computing(std::to_string(i), engine->load_onnx(part->onnx, {}).value(), i == kDying ? 1 : 1000);
        worker.compute = [compute = worker.compute, random = std::mt19937(100 * seed + 10 * source + i)](
                             const std::vector<Tensor>& inputs, const CancelToken& cancel) mutable {
          cancel.wait_for(std::chrono::microseconds(random() % 2000));
          return compute(inputs, cancel);
        };
        workers.push_back(i == kFrozen ? frozen(worker.name) : std::move(worker));
      }
      TileCrew crew(std::move(workers), pool, source);
      for (std::uint32_t frame = 0; frame < 3 + 2 * source; ++frame) {
        std::vector<Tensor> inputs = seeded_inputs(model.model, 100 * seed + 10 * source + frame).value();
        const Tensor whole = run(*engine, model.model.onnx_bytes().value(), inputs);
        const auto answer = crew.run(part, std::move(inputs[0]), SteadyTime::max(), {});
        ASSERT_TRUE(answer) << answer.error().message;
        EXPECT_TRUE(std::ranges::equal(answer->output.data.span(), whole.data.span()));
        std::size_t tiles = 0;
        for (const TileCrew::Share& share : answer->shares) tiles += share.tiles;
        EXPECT_EQ(tiles, 9U);
        stolen += tiles - answer->shares[source].tiles;
      }
    };
    std::vector<std::jthread> sources;
    for (std::uint32_t source = 0; source < kSources; ++source) sources.emplace_back(run_source, source);
  }
  EXPECT_GT(stolen, 0U);
}

TEST(TileCrew, SaysWhyNothingIsDone) {
  TileCrew lost({dying("one", 0), dying("other", 2)});
  const auto answer = lost.run(mirror(8), picture(8), SteadyTime::max(), {});
  ASSERT_FALSE(answer);
  EXPECT_EQ(answer.error().message, "it is gone");

  TileCrew hanging({frozen("only")});
  EXPECT_EQ(hanging.run(mirror(4), picture(4), std::chrono::steady_clock::now() + 20ms, {}).error().code,
            ErrorCode::kDeadlineExceeded);
  const CancelToken cancel;
  std::thread impatient([&] {
    std::this_thread::sleep_for(20ms);
    cancel.cancel();
  });
  EXPECT_EQ(hanging.run(mirror(4), picture(4), SteadyTime::max(), cancel).error().code, ErrorCode::kCancelled);
  impatient.join();
}

}  // namespace
}  // namespace tideline
