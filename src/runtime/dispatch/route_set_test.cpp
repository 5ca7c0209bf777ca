// Goal: a route retires only when its successor works, unless memory forbids that, and no session is left behind.
// Method: the actions of single changes are compared as text; random changes, failures and delays check the invariants.
#include "runtime/dispatch/route_set.h"

#include <algorithm>
#include <array>
#include <deque>
#include <random>
#include <set>

#include <gtest/gtest.h>

#include "core/base/error_reason.h"

namespace tideline::dispatch {
namespace {

WantedRoute planned_on(PlanKey plan, const std::string& node, std::uint32_t ppm = 100) {
  return {plan, node, {node}, {{node, {.compute_ppm = ppm}}}, true, true};
}
WantedRoute standby_on(PlanKey plan, const std::string& node) { return {plan, node, {node}}; }

Error lost_connection() { return {ErrorCode::kDisconnected, "no connection"}; }
Error full_memory(const std::string& node) { return {ErrorCode::kOverloaded, "out of memory", ErrorReason::kMemoryLimit, node}; }
Error full_shares(const std::string& node) { return {ErrorCode::kOverloaded, "no share", ErrorReason::kShareRefused, node}; }

// The actions with their sessions. Installations and warm-ups have these outcomes, and succeed after those.
std::string settle(RouteSet& routes, std::deque<Status> outcomes = {}, double now_ms = 0) {
  constexpr std::array kNames{"install", "warm", "yield", "offer", "retire"};
  std::string text;
  for (auto actions = routes.step(Millis(now_ms)); !actions.empty(); actions = routes.step(Millis(now_ms)))
    for (const RouteAction& action : actions) {
      text += text.empty() ? "" : " ";
      text += action.keeps_plan ? "reserve" : kNames.at(static_cast<std::size_t>(action.kind));
      if (action.session != 0) text += std::to_string(action.session);
      if (action.kind > RouteAction::Kind::kWarm) continue;
      outcomes.emplace_back();
      routes.finish(action.session, outcomes.front(), Millis(now_ms));
      outcomes.pop_front();
    }
  return text;
}

std::string change_to(RouteSet& routes, std::vector<WantedRoute> wanted, std::deque<Status> outcomes = {}) {
  routes.want(std::move(wanted));
  return settle(routes, std::move(outcomes));
}

WantedRoute across(WantedRoute route, const std::string& node) {
  route.nodes.push_back(node);
  return route;
}

TEST(RouteSetRules, MakesBeforeItBreaks) {
  RouteSet routes;
  EXPECT_EQ(change_to(routes, {planned_on(1, "a"), standby_on(2, "g")}), "install1 warm1 offer install2 offer");
  EXPECT_EQ(change_to(routes, {planned_on(3, "b")}, {Status(), lost_connection()}), "install3 warm3 retire3");
  EXPECT_EQ(routes.refusal().value().code, ErrorCode::kDisconnected);
  EXPECT_EQ(change_to(routes, {planned_on(3, "b"), standby_on(2, "g")}), "install4 warm4 offer retire1");
}

TEST(RouteSetRules, KeepsSessionsAndChangesOnlyWhatDiffers) {
  RouteSet routes;
  change_to(routes, {planned_on(1, "a"), standby_on(2, "g")});
  EXPECT_EQ(change_to(routes, {planned_on(1, "a"), standby_on(2, "g")}), "offer");
  EXPECT_EQ(change_to(routes, {planned_on(2, "g"), standby_on(1, "a")}), "reserve2 offer reserve1");
  EXPECT_EQ(change_to(routes, {planned_on(3, "a")}), "install1 offer retire2");
  routes.mark_lost();
  EXPECT_EQ(change_to(routes, {planned_on(3, "a")}), "install1 offer");
}

TEST(RouteSetRules, ARouteBehindASilentLinkStaysAsAStandby) {
  RouteSet routes;
  change_to(routes, {planned_on(1, "a"), standby_on(2, "g")});
  EXPECT_EQ(change_to(routes, {planned_on(2, "g"), standby_on(1, "a")}, {Status(), lost_connection()}),
            "reserve2 offer reserve1 yield1");
  EXPECT_EQ(routes.offered().size(), 2U);
  EXPECT_EQ(change_to(routes, {planned_on(1, "a"), standby_on(2, "g")}), "reserve1 offer reserve2");
}

TEST(RouteSetRules, YieldsSharesOnceAndKeepsRunning) {
  RouteSet routes(true);
  change_to(routes, {across(planned_on(1, "a"), "g")});
  EXPECT_EQ(change_to(routes, {planned_on(2, "g")}, {full_shares("g"), full_shares("g")}), "install2 yield1 install2 retire2");
  EXPECT_EQ(settle(routes, {}, 60'000), "");
  EXPECT_EQ(change_to(routes, {across(planned_on(1, "a"), "g")}), "reserve1 offer");
}

TEST(RouteSetRules, GivesWayOnlyOnTheNodeThatLacksMemory) {
  RouteSet routes(true);
  change_to(routes, {across(planned_on(1, "a"), "g")});
  EXPECT_EQ(change_to(routes, {planned_on(2, "b")}, {full_memory("b")}), "install2 retire2");
  EXPECT_EQ(change_to(routes, {planned_on(3, "g")}, {full_memory("g")}), "install3 offer retire1");
  RouteSet in_vain = routes;
  EXPECT_EQ(settle(routes, {}, 200), "install3 offer");
  EXPECT_EQ(settle(in_vain, {full_memory("g")}, 3000), "install3 retire3 install4 offer");
  EXPECT_EQ(in_vain.sessions().front().route.plan, 1U);
}

TEST(RouteSetRules, RestoresWithABackOffThatOnlyAResultEnds) {
  RouteSet routes(true);
  routes.want({planned_on(1, "a"), standby_on(2, "g")}, true);
  EXPECT_EQ(settle(routes, {lost_connection()}), "install1 offer install2 offer");
  EXPECT_EQ(settle(routes, {}, 999), "");
  EXPECT_EQ(settle(routes, {lost_connection()}, 1000), "install1");
  EXPECT_EQ(routes.next_restore(), Millis(3000));
  EXPECT_EQ(settle(routes, {}, 3000), "install1 offer");
  RouteSet worked = routes;
  routes.fail(1, Millis(4000));
  EXPECT_EQ(routes.next_restore(), Millis(8000));
  worked.fail(1, Millis(4000), true);
  EXPECT_EQ(worked.next_restore(), Millis(5000));
}

// Nodes that end each installation at a random later step.
class RandomNodes {
 public:
  explicit RandomNodes(std::uint32_t seed) : random_(seed) {}

  void disturb() {
    if (draw(8) == 0 && !routes.sessions().empty()) routes.fail(routes.sessions()[draw(routes.sessions().size())].key, now_);
    if (draw(5) != 0 || routes.is_changing()) return;
    std::vector<WantedRoute> wanted;
    const std::uint32_t planned = 1 + draw(2), count = planned + draw(3), first = draw(8);
    for (PlanKey plan = first; plan < first + count; ++plan) {
      const std::string node(1, static_cast<char>('a' + plan % 4));
      wanted.push_back(wanted.size() < planned ? planned_on(plan, node, 1 + draw(2)) : standby_on(plan, node));
    }
    routes.want(wanted);
  }

  void advance(bool may_fail) {
    now_ += Millis(500);
    const bool had_route = !routes.offered().empty();
    for (const RouteAction& action : routes.step(now_)) take(action);
    EXPECT_TRUE(!had_route || !routes.offered().empty());
    for (const RouteSet::Offered& route : routes.offered()) EXPECT_TRUE(open.contains(route.session));
    std::erase_if(running_, [&](SessionKey key) {
      if (draw(2) == 0) return false;
      const std::array<Status, 5> outcomes{Status(), Status(), Status(), lost_connection(), full_shares("a")};
      routes.finish(key, outcomes.at(may_fail ? draw(outcomes.size()) : 0), now_);
      return true;
    });
  }

  RouteSet routes{true};
  std::set<SessionKey> open;

 private:
  std::uint32_t draw(std::size_t count) { return static_cast<std::uint32_t>(random_() % count); }

  void take(const RouteAction& action) {
    if (action.kind == RouteAction::Kind::kRetire) open.erase(action.session);
    if (action.kind > RouteAction::Kind::kWarm) return;
    open.insert(action.session);
    EXPECT_TRUE(running_.insert(action.session).second) << "two actions at once in one session";
  }

  std::mt19937 random_;
  Millis now_{0};
  std::set<SessionKey> running_;
};

TEST(RouteSetRules, AnyHistoryHealsAndLeavesNoSession) {
  for (std::uint32_t seed = 0; seed < 300 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    RandomNodes nodes(seed);
    for (int step = 0; step < 300; ++step) {
      if (step < 200) nodes.disturb();
      nodes.advance(step < 200);
    }
    EXPECT_FALSE(nodes.routes.is_changing());
    EXPECT_EQ(nodes.routes.offered().size(), nodes.routes.present().size());
    EXPECT_EQ(nodes.open.size(), nodes.routes.present().size());
    std::set<std::uint64_t> accounts;
    for (const RouteSet::Entry& entry : nodes.routes.present()) {
      const auto session = std::ranges::find(nodes.routes.sessions(), entry.session, &RouteSet::Session::key);
      EXPECT_TRUE(session->is_ready());
      EXPECT_TRUE(!entry.route.is_planned || accounts.insert(session->replica).second);
    }
  }
}

}  // namespace
}  // namespace tideline::dispatch
