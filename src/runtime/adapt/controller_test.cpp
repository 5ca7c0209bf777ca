// Goal: the controller's rules, step by step. Method: two plans on one link, and actions that succeed at once.
#include "runtime/adapt/controller.h"

#include <gmock/gmock.h>

namespace tideline::adapt {
namespace {

constexpr PlanId kRemote = 0, kLocal = 1;
constexpr double kMeasurementBytes = 30'000;

// The remote plan takes 10 ms on the server and 10 ms on the link, the local one 100 ms.
class TwoPlans final : public Replanner {
 public:
  std::vector<PlanId> propose(const Conditions& conditions) override {
    if (finds_nothing) return {};
    const auto remote = outlook(kRemote, conditions);
    return remote && remote->cost < 100 ? std::vector{kRemote, kLocal} : std::vector{kLocal};
  }
  std::optional<Outlook> outlook(PlanId plan, const Conditions& conditions) override {
    if (plan == kLocal) return Outlook{.cost = 100, .latency = Millis(100)};
    if (!conditions.links[0].is_up) return std::nullopt;
    const double latency = server_ms * conditions.nodes[1].slowdown + 10 / conditions.links[0].bandwidth;
    return Outlook{.cost = latency, .latency = Millis(latency), .links = {0}};
  }
  std::string name(PlanId plan) const override { return plan == kRemote ? "remote" : "local"; }
  bool finds_nothing = false;
  double server_ms = 10;
};

class Controller : public testing::Test {
 protected:
  struct Switched {
    Millis at;
    Action action;
  };

  Controller() {
    state_.adopt(kRemote);
    run_for(Millis(1000));
  }

  void run_for(Millis time) {
    for (const Millis end = now_ + time; now_ < end; now_ += Millis(100)) {
      seen_.now = now_;
      if (is_up_ && active_ == kRemote && has_samples_) sample_remote();
      Decision decision = step(std::move(state_), std::exchange(seen_, {}), planner_);
      state_ = std::move(decision.state);
      routes_ = decision.routes;
      for (const Action& action : decision.actions) perform(action);
    }
  }

  void sample_remote() {
    seen_.samples.push_back({Sample::Kind::kBandwidth, 0, bandwidth_});
    seen_.samples.push_back({Sample::Kind::kSlowdown, 1, slowdown_});
  }

  void perform(const Action& action) {
    if (action.kind == Action::Kind::kTrial && action.plan == kRemote) sample_remote();
    if (action.kind == Action::Kind::kInstall || action.kind == Action::Kind::kTrial) seen_.ready.push_back(action.installation);
    if (action.kind == Action::Kind::kSwitch) {
      switches_.push_back({now_, action});
      active_ = action.plan;
    }
    if (action.kind != Action::Kind::kProbe) return;
    ++probes_;
    if (action.measures) ++measurements_;
    seen_.links.push_back({.is_up = is_up_, .bytes = action.measures ? kMeasurementBytes : 0});
    if (is_up_ && action.measures) seen_.samples.push_back({Sample::Kind::kBandwidth, 0, bandwidth_});
  }

  ControlState state_{{.nodes = {{.name = "camera"}, {.name = "server"}},
                       .links = {{.from = NodeId{0}, .to = NodeId{1}, .bytes_per_s = 1.25e6, .back_bytes_per_s = 1.25e6}}},
                      {}};
  TwoPlans planner_;
  Observation seen_;
  Millis now_{0};
  bool is_up_ = true;
  double bandwidth_ = 1, slowdown_ = 1;
  PlanId active_ = kRemote;
  bool has_samples_ = true;
  int probes_ = 0;
  int measurements_ = 0;
  std::vector<InstallId> routes_;
  std::vector<Switched> switches_;
};

TEST_F(Controller, KeepsAStandbyAndDoesNotProbeABusyLink) {
  run_for(Millis(30'000));
  EXPECT_EQ(routes_.size(), 2U);
  EXPECT_EQ(probes_, 1);
  EXPECT_TRUE(switches_.empty());
}

TEST_F(Controller, DoesNotProbeTheLinkOfAnotherGateway) {
  Cluster site = state_.cluster;
  site.nodes.push_back({.name = "neighbour"});
  site.links.push_back({.from = NodeId{2}, .to = NodeId{1}, .bytes_per_s = 1.25e6, .back_bytes_per_s = 1.25e6});
  state_ = ControlState(site, {});
  state_.adopt(kRemote);
  probes_ = 0;
  run_for(Millis(30'000));
  EXPECT_EQ(probes_, 1);
  EXPECT_TRUE(state_.is_settled());
}

TEST_F(Controller, KeepsItsStandbyWhileThePlannerFindsNothing) {
  planner_.finds_nothing = true;
  bandwidth_ = 0.5;
  run_for(Millis(3000));
  EXPECT_EQ(routes_.size(), 2U);
}

TEST_F(Controller, LeavesASlowLinkAndReturnsWhenItRecovers) {
  bandwidth_ = 0.02;
  run_for(Millis(1500));
  ASSERT_EQ(active_, kLocal);
  EXPECT_THAT(switches_[0].action.why,
              testing::MatchesRegex(R"(predicted 100 ms instead of 5.. ms \(camera -> server has 20. kbit/s, 0 ms\))"));
  bandwidth_ = 1;
  run_for(Millis(6000));
  ASSERT_EQ(active_, kRemote);
  EXPECT_GE(switches_[1].at - switches_[0].at, kSwitchIntervalDefault);
}

TEST_F(Controller, RarelyMeasuresASlowLinkWhoseRecoveryWouldChangeNothing) {
  has_samples_ = false;
  bandwidth_ = 0.3;
  run_for(Millis(20'000));
  measurements_ = 0;
  run_for(Millis(60'000));
  EXPECT_THAT(measurements_, testing::AnyOf(5, 6));
}

TEST_F(Controller, AnUnusedLinkBacksOffToItsBudgetAndIsStillTakenBack) {
  bandwidth_ = 0.02;
  run_for(std::chrono::hours(1));
  ASSERT_EQ(active_, kLocal);
  probes_ = measurements_ = 0;
  run_for(std::chrono::hours(1));
  EXPECT_LE(measurements_ * kMeasurementBytes, 100 * 3600);
  EXPECT_THAT(probes_, testing::AnyOf(359, 360, 361));
  bandwidth_ = 1;
  run_for(std::chrono::minutes(6));
  EXPECT_EQ(active_, kRemote);
}

TEST_F(Controller, TheLinkOfAnIdleServiceKeepsThatBudgetToo) {
  run_for(std::chrono::minutes(1));
  ASSERT_EQ(active_, kRemote);
  has_samples_ = false;
  measurements_ = 0;
  run_for(std::chrono::hours(1));
  EXPECT_LE(measurements_ * kMeasurementBytes, 100 * 3600);
}

TEST_F(Controller, ACallerThatLosesRequestsReturnsAtOnceAfterALongSlowdown) {
  for (double* const cause : {&slowdown_, &bandwidth_}) {
    *cause = cause == &slowdown_ ? 50 : 0.02;
    run_for(std::chrono::minutes(30));
    for (const double seconds : {20, 5}) {
      ASSERT_EQ(active_, kLocal);
      if (seconds == 5) *cause = 1;
      for (int i = 0; i < 2 * seconds; ++i) {
        seen_.has_losses = true;
        run_for(Millis(500));
      }
    }
    EXPECT_EQ(active_, kRemote);
  }
}

TEST_F(Controller, OnlyLossesMakeTheRateOfRequestsADemand) {
  const auto demand_after = [&](std::uint64_t requests, bool has_losses) {
    for (int i = 0; i < 120; ++i) {
      seen_.requests = requests;
      seen_.has_losses = has_losses;
      run_for(Millis(500));
    }
    return state_.conditions.demand_per_s;
  };
  EXPECT_EQ(demand_after(5, false), 0);
  EXPECT_NEAR(demand_after(5, true), 10, 1);
  EXPECT_NEAR(demand_after(5, false), 10, 1);
  EXPECT_LT(demand_after(1, false), 3);
  EXPECT_EQ(demand_after(0, false), 0);
}

TEST_F(Controller, ALinkThatCannotHelpIsMeasuredOnlyWhenItCan) {
  planner_.server_ms = 500;
  seen_.has_new_demand = true;
  bandwidth_ = 0.7;
  run_for(Millis(15'000));
  ASSERT_EQ(active_, kLocal);
  measurements_ = 0;
  run_for(Millis(60'000));
  EXPECT_EQ(measurements_, 0);
  planner_.server_ms = 89;  // 103 ms with the link as it is, against 100
  seen_.has_new_demand = true;
  run_for(Millis(10'000));
  EXPECT_GE(measurements_, 1);
}

TEST_F(Controller, NoticesTheRecoveryOfAnIdleNode) {
  slowdown_ = 30;
  run_for(Millis(20'000));
  EXPECT_EQ(active_, kLocal);
  slowdown_ = 1;
  run_for(Millis(10'000));
  EXPECT_EQ(active_, kRemote);
  EXPECT_EQ(switches_.size(), 2U);
}

TEST_F(Controller, IgnoresAShortDipAndASmallGain) {
  bandwidth_ = 0.02;
  run_for(Millis(300));
  bandwidth_ = 1;
  run_for(Millis(10'000));
  slowdown_ = 9.2;  // 102 ms against 100
  run_for(Millis(60'000));
  EXPECT_TRUE(switches_.empty());
}

TEST_F(Controller, FailsOverWithinTheStepThatHearsOfTheFailure) {
  seen_.failures.push_back({routes_.front(), "node 'server' is gone"});
  is_up_ = false;
  run_for(Millis(100));
  ASSERT_EQ(switches_.size(), 1U);
  EXPECT_TRUE(switches_[0].action.is_fail_over);
  EXPECT_EQ(switches_[0].action.from, kRemote);
  EXPECT_EQ(switches_[0].action.why, "node 'server' is gone");
}

TEST_F(Controller, AFlappingLinkCausesAtMostOneSwitchPerInterval) {
  for (const double half_period : {1500, 3000, 7000}) {
    switches_.clear();
    constexpr Millis kDuration{300'000};
    for (const Millis end = now_ + kDuration; now_ < end; run_for(Millis(half_period))) is_up_ = !is_up_;
    EXPECT_LE(static_cast<double>(switches_.size()), kDuration / kSwitchIntervalDefault / 10) << half_period;
    is_up_ = true;
    run_for(Millis(120'000));
    EXPECT_EQ(active_, kRemote);
  }
}

TEST(Estimator, DropsSamplesThatAreNoMeasurements) {
  Estimator estimator({.nodes = {{.name = "camera"}}});
  const std::vector<Sample> samples{{Sample::Kind::kSlowdown, 0, std::nan("")},
                                    {Sample::Kind::kSlowdown, 0, -1},
                                    {Sample::Kind::kSlowdown, 1, 5},
                                    {Sample::Kind::kBandwidth, 0, 5}};
  estimator.add(samples);
  EXPECT_EQ(estimator.conditions().nodes[0].slowdown, 1);
}

}  // namespace
}  // namespace tideline::adapt
