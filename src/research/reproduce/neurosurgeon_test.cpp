// Goal: the paper's argmin as printed and our planner are the same thing on chains of two nodes, and the reproduction says what
// it found. Method: random chains, the edge cases of techniques' list, one small network of the zoo.
#include "research/reproduce/neurosurgeon.h"

#include <cmath>
#include <random>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace tideline::sim {
namespace {

using testing::HasSubstr;

struct RandomPair {
  Profile phone{.model_sha256 = sha256("m"), .chain_sha256 = sha256("c")};
  Profile server = phone;
};

RandomPair random_pair(std::mt19937_64& random) {
  std::uniform_real_distribution<double> unit(0, 1);
  RandomPair pair;
  const int blocks = 1 + static_cast<int>(random() % 12);
  for (int i = 0; i < blocks; ++i) {
    const double ms = std::exp(6 * unit(random));
    pair.phone.blocks.push_back({.name = "b", .time = Millis{ms}});
    pair.server.blocks.push_back({.name = "b", .time = Millis{ms / (1 + 30 * unit(random))}});
  }
  for (int i = 0; i <= blocks; ++i) pair.phone.cuts.push_back({.bytes = static_cast<Bytes>(std::exp(4 + 10 * unit(random)))});
  pair.server.cuts = pair.phone.cuts;
  return pair;
}

double planned(const RandomPair& pair, double bytes_per_s, double load, Objective objective, Walks walks = Walks::kAny) {
  Cluster cluster;
  cluster.nodes = {{.name = "phone", .power = kStatedPhonePower}, {.name = "server", .slowdown = 1 / (1 - load)}};
  cluster.links = {{.from = NodeId{0}, .to = NodeId{1}, .bytes_per_s = bytes_per_s, .back_bytes_per_s = bytes_per_s}};
  const auto plan =
      run_planner({.cost = {.cluster = &cluster, .profiles = {&pair.phone, &pair.server}, .result_to = ResultTo::kNowhere},
                   .question = {.objective = objective},
                   .walks = walks},
                  "auto");
  EXPECT_TRUE(plan) << plan.error().message;
  return plan->values.of(objective);
}

TEST(Neurosurgeon, ArgminIsThePlannersOnRandomChains) {
  std::mt19937_64 random(17);
  std::uniform_real_distribution<double> unit(0, 1);
  for (int round = 0; round < 2'000; ++round) {
    const RandomPair pair = random_pair(random);
    const double bytes_per_s = std::exp(8 + 10 * unit(random));
    const double load = 0.98 * unit(random);
    const double latency = neurosurgeon_cut(pair.phone, pair.server, bytes_per_s, load, false).value;
    EXPECT_NEAR(latency, planned(pair, bytes_per_s, load, Objective::kLatency, Walks::kUpOnly), 1e-9 * latency)
        << "round " << round;
    // To come back from a busy server is no single cut, and never worse.
    EXPECT_LE(planned(pair, bytes_per_s, load, Objective::kLatency), latency * (1 + 1e-9)) << "round " << round;
    const double energy = neurosurgeon_cut(pair.phone, pair.server, bytes_per_s, load, true).value;
    EXPECT_NEAR(energy, planned(pair, bytes_per_s, load, Objective::kEnergy), 1e-9 * energy) << "round " << round;
  }
}

// Without bandwidth everything stays; with endless bandwidth and a server that is faster everywhere nothing does.
TEST(Neurosurgeon, TheEnds) {
  std::mt19937_64 random(18);
  for (int round = 0; round < 50; ++round) {
    const RandomPair pair = random_pair(random);
    EXPECT_EQ(neurosurgeon_cut(pair.phone, pair.server, 1e-6, 0, false).blocks, pair.phone.blocks.size());
    EXPECT_EQ(neurosurgeon_cut(pair.phone, pair.server, 1e18, 0, false).blocks, 0u);
    // A server so busy that it is slower everywhere.
    EXPECT_EQ(neurosurgeon_cut(pair.phone, pair.server, 1e18, 0.98, false).blocks,
              neurosurgeon_cut(pair.phone, scaled(pair.server, 50), 1e18, 0, false).blocks);
  }
}

TEST(Neurosurgeon, ReproducesOnOneNetwork) {
  const auto result = reproduce_neurosurgeon({.models = {"squeezenet"}, .points = 15});
  ASSERT_TRUE(result) << result.error().message;
  ASSERT_EQ(result->sweeps.size(), 3u);
  ASSERT_EQ(result->rows.size(), 4u);
  for (const NeurosurgeonSweep& sweep : result->sweeps) {
    EXPECT_EQ(sweep.agrees, 15u) << sweep.file;
    EXPECT_THAT(render(sweep.figure), HasSubstr("squeezenet"));
  }
  // At the fast network an idle server is worth the way, a busy one is not.
  EXPECT_EQ(result->sweeps[0].cuts.front(), 0u);
  EXPECT_GT(result->sweeps[0].cuts.back(), 0u);
  // The statements that must hold for any chain of blocks.
  EXPECT_TRUE(result->findings[0].holds) << result->findings[0].measured;
  EXPECT_TRUE(result->findings[1].holds) << result->findings[1].measured;
  EXPECT_TRUE(result->findings[5].holds);
  for (const NeurosurgeonRow& row : result->rows) {
    EXPECT_LE(row.best_ms, std::min(row.phone_ms, row.server_ms) + 1e-9);
    EXPECT_LE(row.best_j, std::min(row.phone_j, row.server_j) + 1e-12);
  }
  EXPECT_THAT(neurosurgeon_csv(*result), HasSubstr("squeezenet,LTE,6000000,"));
  EXPECT_THAT(neurosurgeon_json(*result), HasSubstr("\"blocks_on_phone\""));
  EXPECT_FALSE(reproduce_neurosurgeon({.models = {"alexnt"}}));
}

// Two blocks of 30 ms on the phone and 1 and 3 ms on the server; 100 kB go in, and 1 kB crosses between them.
TEST(Neurosurgeon, ThroughputOfAHandComputedServer) {
  RandomPair pair;
  pair.phone.blocks = {{.name = "a", .time = Millis{30}}, {.name = "b", .time = Millis{30}}};
  pair.server.blocks = {{.name = "a", .time = Millis{1}}, {.name = "b", .time = Millis{3}}};
  pair.phone.cuts = pair.server.cuts = {{.bytes = 100'000}, {.bytes = 1'000}, {.bytes = 10}};
  const QueryKind on_server{&pair.phone, &pair.server, 1e8};
  const QueryKind split{&pair.phone, &pair.server, 1e6};
  const QueryKind on_phone{&pair.phone, &pair.server, 1e3};
  const ServerThroughput mixed = server_throughput(std::vector{on_server, split, on_phone}, 0.5);
  EXPECT_DOUBLE_EQ(mixed.offloaded_per_s, 500.0 / 4);
  EXPECT_DOUBLE_EQ(mixed.partitioned_per_s, 500.0 / ((4 + 3 + 0) / 3.0));
  EXPECT_DOUBLE_EQ(server_throughput(std::vector{on_server}, 0.5).gain(), 1);
  EXPECT_DOUBLE_EQ(server_throughput(std::vector{split}, 0.5).gain(), 4.0 / 3);
  // At this load the second block takes 60 ms on the server, so the phone keeps it.
  EXPECT_TRUE(std::isinf(server_throughput(std::vector{split}, 0.95).gain()));
}

TEST(Neurosurgeon, TaggersUploadTheirFeaturesAndLeaveTheImageFindingsAlone) {
  const Neurosurgeon images = reproduce_neurosurgeon({.models = {"lenet5"}, .points = 5}).value();
  const Neurosurgeon both = reproduce_neurosurgeon({.models = {"senna-ner", "lenet5"}, .points = 5}).value();
  ASSERT_EQ(both.findings.size(), 13u);
  for (std::size_t i = 0; i < 6; ++i) EXPECT_EQ(both.findings[i].measured, images.findings[i].measured);
  EXPECT_THAT(both.findings[8].measured, HasSubstr("of 15 sweep points"));
  // 28 words of 375 floats at 1 Mbit/s, and three ops of 0.01 ms.
  EXPECT_NEAR(both.rows[0].server_ms, 28 * 375 * 32 / 1e3 + 0.03, 0.01);
  EXPECT_THAT(neurosurgeon_json(both), HasSubstr("\"gain\": null"));
}

}  // namespace
}  // namespace tideline::sim
