// An accepted level is normal at once, and nothing else becomes normal. The readings are generated, and each score is checked
// against the ONNX model in the engine.
#include "train/anomaly/accepted_levels.h"

#include <cmath>
#include <functional>
#include <random>

#include <gtest/gtest.h>

#include "models/engine/engine.h"

namespace tideline::train {
namespace {

constexpr std::size_t kWindow = 32;
using Rows = std::vector<float>;  // of two fields

Rows operator+(Rows first, const Rows& second) {
  first.insert(first.end(), second.begin(), second.end());
  return first;
}

FieldColumns columns_of(const Rows& rows) {
  FieldColumns columns{.columns = std::vector<Column>(2)};
  columns.append(rows, 0, false);
  return columns;
}

class AcceptedLevels : public testing::Test {
 protected:
  float noisy(double mean, double deviation) { return static_cast<float>(mean + deviation * gauss_(random_)); }
  static Rows rows(std::size_t count, const std::function<Rows(double at)>& reading) {
    Rows all;
    for (std::size_t at = 0; at < count; ++at) all = std::move(all) + reading(static_cast<double>(at));
    return all;
  }
  Rows pump(std::size_t count, double flow = 50, double deviation = 1) {
    return rows(count, [&](double) { return Rows{noisy(flow, deviation), noisy(20, 0.5)}; });
  }

  void train(const Rows& normal) {
    recording_ = columns_of(normal);
    accept({});
  }
  std::vector<AcceptedChange> accept(const std::vector<Rows>& periods, double threshold = 1) {
    std::vector<FieldColumns> columns;
    columns.reserve(periods.size());
    for (const Rows& period : periods) columns.push_back(columns_of(period));
    model_ = fit_anomaly_model(recording_, kWindow);
    return accept_levels(model_, recording_, columns, threshold);
  }

  // Of all windows.
  Column scores(const Rows& readings) const {
    Column all = anomaly_scores(model_, columns_of(readings));
    all.erase(all.begin(), all.begin() + kWindow - 1);
    return all;
  }
  float worst(const Rows& readings) const { return std::ranges::max(checked_scores(readings)); }
  float best(const Rows& readings) const { return std::ranges::min(checked_scores(readings)); }

  // Normal readings, and then a new flow until its alarm has had so many.
  Rows until_alarm_has(std::size_t readings, double flow) {
    Rows period = pump(kWindow);
    while (scores(period).back() <= 1) period = std::move(period) + pump(1, flow);
    return period + pump(readings - 1, flow);
  }

 private:
  Column checked_scores(const Rows& readings) const {
    const auto session = engine_->load_onnx(anomaly_onnx(model_, Column{0}, Column{1}), {}).value();
    const Column expected = scores(readings);
    for (std::size_t at = 0; at < expected.size(); at += 7) {
      const TensorView input{&session->inputs().at(0), std::as_bytes(std::span(readings).subspan(2 * at, 2 * kWindow))};
      float score = -1;
      std::vector<RunOutput> outputs(session->outputs().size());
      outputs[0].buffer = std::as_writable_bytes(std::span(&score, 1));
      EXPECT_TRUE(session->run({&input, 1}, outputs, {}));
      EXPECT_NEAR(score, expected[at], 0.01 * std::max(1.0F, expected[at])) << "window " << at;
    }
    return expected;
  }

  // NOLINTNEXTLINE(bugprone-random-generator-seed): a failure must repeat
  std::mt19937 random_{1};
  std::normal_distribution<double> gauss_;
  std::shared_ptr<Engine> engine_ = make_engine({}).value();
  FieldColumns recording_;
  AnomalyModel model_;
};

TEST_F(AcceptedLevels, ALevelIsNormalAfterTwoReadingsAsAfter600AndTheOtherLimitStays) {
  for (const double flow : {54, 60, 90})
    for (const std::size_t readings : {2, 8, 15, 40, 600}) {
      SCOPED_TRACE(testing::Message() << flow << " after " << readings);
      train(pump(1500));
      const Rows low = pump(100, 48);
      const Column before = scores(low);
      const Rows period = until_alarm_has(readings, flow);
      const std::vector<AcceptedChange> changes = accept({period});
      ASSERT_EQ(changes.size(), 1U);
      EXPECT_TRUE(changes[0].field == 0 && changes[0].low < flow && changes[0].high > flow);
      EXPECT_LE(worst(period + pump(300, flow) + pump(100) + pump(100, flow)), 1);
      EXPECT_GT(best(pump(100, flow + 6)), 1);
      const Column after = scores(low);
      for (std::size_t at = 0; at < after.size(); ++at) EXPECT_NEAR(after[at], before[at], 0.05);
    }
}

TEST_F(AcceptedLevels, WhatLiesBetweenTwoLevelsStillAlertsButADriftIsNormalThroughout) {
  train(pump(1500));
  accept({pump(31) + pump(40, 90) + pump(60), pump(31) + pump(40, 20)});
  EXPECT_LE(worst(pump(99, 90) + pump(99, 20) + pump(99)), 0.8) << "calm enough to end an alarm";
  for (const double flow : {0, 35, 53, 70, 86}) EXPECT_GT(best(pump(99, flow)), 1) << flow;
  accept({rows(200, [&](double at) { return pump(1, 50 + at / 10); }) + pump(40, 70)});
  for (const double flow : {50, 60, 70}) EXPECT_LE(worst(pump(99, flow)), 0.8) << flow;
  for (const double flow : {47, 74}) EXPECT_GT(best(pump(99, flow)), 1) << flow;
}

TEST_F(AcceptedLevels, AStopMayRestAndARunningSensorCanStillBeStuck) {
  train(pump(1500));
  accept({pump(31) + pump(2, 0, 0)});
  EXPECT_LE(worst(pump(99) + pump(99, 0, 0) + pump(99)), 1);
  EXPECT_EQ(best(pump(99, 50, 0)), kStuckScore);
}

TEST_F(AcceptedLevels, MoreNoiseIsAcceptedWithoutAnotherLevel) {
  train(pump(1500));
  const Rows period = pump(31) + pump(300, 50, 3);
  accept({period});
  EXPECT_LE(worst(period + pump(99)), 1);
  EXPECT_GT(best(pump(99, 70)), 1);
}

TEST_F(AcceptedLevels, ARelationTakesANewOffsetAndStillHolds) {
  const auto motor = [&](std::size_t count, double offset, double slope = 1) {
    return rows(count, [&](double at) {
      return Rows{noisy(1500 + 300 * std::sin(at / 23), 8), noisy(20 + offset + slope * 6 * std::sin(at / 23), 0.15)};
    });
  };
  train(motor(2000, 0));
  EXPECT_GT(best(motor(145, 3)), 1);
  accept({motor(145, 0) + motor(145, 3)});
  EXPECT_LE(worst(motor(289, 3) + motor(289, 0)), 1);
  EXPECT_GT(best(motor(145, -3)), 1);
  EXPECT_GT(worst(motor(145, 3, -1)), 1);
}

TEST_F(AcceptedLevels, AMachineWithTwoModesGetsAThird) {
  const auto cycles = [&](std::size_t count, double running) {
    return rows(count, [&](double at) { return pump(1, std::fmod(at, 200) < 100 ? running : 5, 0.3); });
  };
  train(cycles(2000, 42));
  accept({pump(31, 5, 0.3) + pump(5, 30, 0.3)});
  EXPECT_LE(worst(cycles(400, 30) + cycles(400, 42)), 1);
  for (const double flow : {17, 36, 50}) EXPECT_GT(worst(cycles(400, flow)), 1) << flow;
}

TEST_F(AcceptedLevels, ALowerThresholdIsMetAndWildReadingsAddFewChecks) {
  train(pump(1500));
  const Rows mild = pump(31) + pump(200, 51);
  accept({mild}, 0.8);
  EXPECT_LE(worst(mild), 0.8);
  const Rows wild = pump(31) + pump(3000, 0, 1e6);
  EXPECT_LE(accept({wild}).size(), 20U);
  EXPECT_LE(std::ranges::max(scores(wild)), 1);
}

}  // namespace
}  // namespace tideline::train
