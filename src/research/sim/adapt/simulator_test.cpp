// Goal: the controller keeps its invariants under seeded faults, and the simulator finds a controller that does not.
#include "research/sim/adapt/simulator.h"

#include <gmock/gmock.h>

namespace tideline::adapt {
namespace {

class Seeds : public testing::TestWithParam<std::uint64_t> {};

TEST_P(Seeds, KeepTheInvariants) {
  SimulationCounts sum;
  for (std::uint64_t seed = GetParam(); seed < GetParam() + 125; ++seed) {
    const SimulationResult result = simulate(seed, {});
    for (const Violation& one : result.violations)
      ADD_FAILURE() << "seed " << seed << ": " << one.invariant << ": " << one.detail;
    sum += result.counts;
  }
  // The faults did hit.
  EXPECT_GT(sum.retries, 50U);
  EXPECT_GT(sum.hedges, 50U);
  EXPECT_GT(sum.switches, 125U);
}
INSTANTIATE_TEST_SUITE_P(FiveHundred, Seeds, testing::Values(0, 125, 250, 375));

TEST(Simulator, RepeatsASeed) {
  const auto traced = [] {
    std::string lines;
    simulate(3, {.trace = [&](Millis at, const std::string& line) { lines += std::to_string(at.count()) + line; }});
    return lines;
  };
  const std::string first = traced();
  EXPECT_THAT(first, testing::HasSubstr("fault"));
  EXPECT_EQ(first, traced());
}

// Whether some seed shows the violation when `bug` changes every decision.
bool finds(const std::string& invariant, const std::function<void(Decision&)>& bug) {
  SimulationOptions options;
  options.step = [&](ControlState state, const Observation& seen, Replanner& planner) {
    Decision decision = step(std::move(state), seen, planner);
    bug(decision);
    return decision;
  };
  for (std::uint64_t seed = 0; seed < 500; ++seed)
    for (const Violation& one : simulate(seed, options).violations)
      if (one.invariant == invariant) return true;
  return false;
}

void replace(Decision& decision, Action::Kind from, Action::Kind to) {
  for (Action& action : decision.actions)
    if (action.kind == from) action.kind = to;
}

TEST(PlantedBug, RequestsStayOnAFrozenNode) {
  EXPECT_TRUE(finds("no loss", [](Decision& decision) {
    decision.facts.clear();
    replace(decision, Action::Kind::kAbort, Action::Kind::kDrain);
  }));
}

TEST(PlantedBug, OverdueRequestsAreNotHedged) {
  EXPECT_TRUE(finds("bounded wait", [](Decision& decision) { decision.facts.clear(); }));
}

TEST(PlantedBug, APlannedSwitchAbortsRequests) {
  EXPECT_TRUE(
      finds("no needless retry", [](Decision& decision) { replace(decision, Action::Kind::kDrain, Action::Kind::kAbort); }));
}

TEST(PlantedBug, NoHysteresis) {
  EXPECT_TRUE(finds("bounded switches", [](Decision& decision) { decision.state.switched_at = kNever; }));
}

TEST(PlantedBug, IdleLinksAreNotProbed) {
  EXPECT_TRUE(finds("best plan", [](Decision& decision) {
    for (Action& action : decision.actions) action.measures = false;
  }));
}

TEST(PlantedBug, IdleNodesAreNotTried) {
  EXPECT_TRUE(finds("best plan", [](Decision& decision) {
    for (ControlState::Resource& node : decision.state.nodes) node.sampled_at = -kNever;
  }));
}

TEST(PlantedBug, OldPlansAreNotRemoved) {
  EXPECT_TRUE(finds("bounded resources", [](Decision& decision) {
    std::erase_if(decision.actions, [](const Action& action) { return action.kind == Action::Kind::kDrain; });
  }));
}

}  // namespace
}  // namespace tideline::adapt
