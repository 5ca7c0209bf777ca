// Goal: every block has one worker, whoever is missing; samples stay where they are; a state from a stranger is that of its
// blocks or nothing. Method: plans with workers taken away, and states that are cut off, too long and not finite.
#include <algorithm>
#include <limits>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "train/run/stage_plan.h"
#include "train/strategy/stage_state.h"

namespace tideline::train {
namespace {

using ::testing::HasSubstr;
using Workers = std::vector<std::uint32_t>;

Job planned_job(const std::string& strategy, std::size_t workers) {
  auto job = parse_job(fmt::format("version: 1\nmodel: m\ndata: {{train: npy:d}}\nworkers: {}\nstrategy: {}\n"
                                   "optimiser: {{name: sgd, rate: 1, momentum: 0.5}}\nrounds: 1\n",
                                   workers, strategy),
                       "job");
  EXPECT_TRUE(job) << job.error().message;
  return *job;
}

// A block without weights, then six with 10 numbers each; the third one has a buffer of 2.
std::vector<BlockForm> seven_blocks() {
  std::vector<BlockForm> forms{{.name = "flat", .width = 100}};
  for (std::size_t i = 0; i < 6; ++i) forms.push_back({.name = fmt::format("b{}", i), .width = 10, .parameters = {{10 * i, 10}}});
  forms[3].buffers = {{0, 2}};
  return forms;
}

StageTimes equal_times(std::size_t workers) {
  return {.seconds = {0, 1, 1, 1, 1, 1, 1}, .slowness = std::vector<double>(workers, 1), .bytes_per_s = 1e9};
}

TEST(StagePlans, StatedCutsKeepTheirWorkersWhileTheyAreThere) {
  const auto forms = seven_blocks();
  const auto plan = [&](const std::string& strategy, std::size_t workers, std::uint32_t first, const Workers& able) {
    return plan_stages(planned_job(strategy, workers), forms, equal_times(workers), first, able).value();
  };
  const std::string gpipe = "{name: gpipe, cuts: [2, 5]}";
  EXPECT_EQ(plan(gpipe, 3, 0, {0, 1, 2}), (StagePlan{{0, 1, 2}, {2, 5}}));
  EXPECT_EQ(plan(gpipe, 3, 0, {0, 2}), (StagePlan{{0, 2}, {5}}));
  EXPECT_EQ(plan(gpipe, 3, 0, {0, 1}), (StagePlan{{0, 1}, {2}}));
  EXPECT_EQ(plan(gpipe, 3, 0, {0}), (StagePlan{{0}, {}}));
  EXPECT_EQ(plan(gpipe, 4, 0, {0, 2, 3}), (StagePlan{{0, 3, 2}, {2, 5}}));  // one to spare
  const std::string replicated = "{name: pipedream, cuts: [2, 5], replicas: [1, 2, 1]}";
  EXPECT_EQ(plan(replicated, 4, 0, {0, 1, 2, 3}), (StagePlan{{0, 1, 2, 3}, {2, 5}, {1, 2, 1}}));
  EXPECT_EQ(plan(replicated, 4, 0, {0, 2, 3}), (StagePlan{{0, 2, 3}, {2, 5}, {1, 1, 1}}));
  EXPECT_EQ(plan(replicated, 4, 0, {0, 3}), (StagePlan{{0, 3}, {5}, {1, 1}}));
  EXPECT_EQ(plan(replicated, 5, 0, {0, 2, 3, 4}), (StagePlan{{0, 4, 2, 3}, {2, 5}, {1, 2, 1}}));
  const std::string split = "{name: split-learning, cuts: [3]}";
  EXPECT_EQ(plan(split, 4, 1, {0, 1, 2, 3}), (StagePlan{{1, 3}, {3}}));
  EXPECT_EQ(plan(split, 4, 1, {0, 1, 2}), (StagePlan{{1}, {}}));
}

TEST(StagePlans, MeasuredTimesGiveTheLeastPeriod) {
  const auto forms = seven_blocks();
  const auto plan = [&](const std::string& strategy, StageTimes times, const Workers& able) {
    return plan_stages(planned_job(strategy, times.slowness.size()), forms, times, 0, able).value();
  };
  EXPECT_EQ(plan("{name: gpipe}", equal_times(3), {0, 1, 2}), (StagePlan{{0, 1, 2}, {3, 5}}));
  EXPECT_EQ(plan("{name: gpipe}", equal_times(3), {0, 2}), (StagePlan{{0, 2}, {4}}));
  StageTimes uneven = equal_times(3);
  uneven.slowness = {1, 100, 0.5};
  EXPECT_EQ(plan("{name: pipedream}", uneven, {0, 1, 2}), (StagePlan{{0, 2}, {3}}));  // 2 s and 4 s / 2
  uneven.bytes_per_s = 1;
  EXPECT_EQ(plan("{name: pipedream}", uneven, {0, 1, 2}), (StagePlan{{0}, {}}));
  // A first block that takes as long as two others: they wait for each other less when two workers share those behind it.
  StageTimes heavy = equal_times(3);
  heavy.seconds = {0, 1, 2, 0, 0, 0, 0};
  EXPECT_EQ(plan("{name: pipedream}", heavy, {0, 1, 2}), (StagePlan{{0, 1, 2}, {2}, {1, 2}}));
  EXPECT_EQ(plan("{name: gpipe}", heavy, {0, 1, 2}), (StagePlan{{0, 1}, {2}}));
  // The server is four times as fast: whatever may leave the device does.
  StageTimes fast = equal_times(2);
  fast.slowness = {1, 0.25};
  EXPECT_EQ(plan("{name: split-learning}", fast, {0, 1}), (StagePlan{{0, 1}, {2}}));
}

TEST(StagePlans, SamplesDoNotTravel) {
  const auto forms = seven_blocks();
  EXPECT_EQ(least_first_blocks(forms), 2U);
  const auto refused = [&](const char* strategy) {
    const auto plan = plan_stages(planned_job(strategy, 3), forms, equal_times(3), 0, Workers{0, 1, 2});
    return plan ? std::string("taken") : plan.error().message;
  };
  EXPECT_THAT(refused("{name: gpipe, cuts: [1, 4]}"), HasSubstr("samples would be sent: begin with cut 2"));
  EXPECT_THAT(refused("{name: gpipe, cuts: [3, 7]}"), HasSubstr("cuts 1 to 6 between its blocks, and the job names 7"));
}

TEST(StageStatesTest, AreReadWholeOrNotAtAll) {
  StageStates states(seven_blocks(), 60, 1);
  std::vector<float> model(62);
  for (std::size_t i = 0; i < model.size(); ++i) model[i] = static_cast<float>(i);
  const BlockRange range{2, 4};
  std::vector<std::byte> bytes = states.write(range, model);
  EXPECT_EQ(bytes.size(), states.bytes(range));
  const auto state = states.read(range, bytes);
  ASSERT_TRUE(state);
  EXPECT_EQ(state->parameters.front(), 10);
  EXPECT_EQ(state->parameters.size(), 20U);
  EXPECT_EQ(state->buffers, (std::vector<float>{60, 61}));
  std::vector<float> again(62);
  states.put(range, *state, again);
  EXPECT_EQ(again[29], 29);
  EXPECT_EQ(again[30], 0);
  EXPECT_EQ(again[61], 61);
  for (std::size_t size = 0; size < bytes.size(); ++size)
    EXPECT_EQ(states.read(range, std::span(bytes).first(size)).error().code, ErrorCode::kCorrupt);
  EXPECT_FALSE(states.read({2, 3}, bytes));
  EXPECT_FALSE(states.read({2, 5}, bytes));
  model[12] = std::numeric_limits<float>::quiet_NaN();
  EXPECT_THAT(states.read(range, states.write(range, model)).error().message, HasSubstr("not finite"));
  bytes.push_back(std::byte{0});
  EXPECT_FALSE(states.read(range, bytes));
}

}  // namespace
}  // namespace tideline::train
