// Goal: among a model and its variants the planner finds the best plan within an accuracy limit, and the controller uses a
// variant only while the full model misses the demand. Method: random profiles on random clusters; the referee searches every
// placement of each file separately.
#include <algorithm>
#include <array>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "core/base/rounds_fixture.h"
#include "planning/planner/planner.h"
#include "planning/profile/variant_profiles.h"
#include "runtime/adapt/controller.h"
#include "runtime/adapt/model_replanner.h"

#include "exits_instance.h"

namespace tideline::variant_plans {
namespace {

constexpr std::array kAsked{Objective::kLatency, Objective::kEnergy, Objective::kPeriod, Objective::kUpload};

std::optional<double>& limit_of(Question& question, Objective quantity) {
  return question.limits.by[static_cast<std::size_t>(quantity)];
}

struct Instance {
  ExitsInstance together;
  std::vector<ExitsInstance> files;  // the full model, then each variant by falling accuracy, as models of their own
};

Instance random_instance(ExitsGenerator& generator) {
  const std::uint32_t nodes = 1 + generator.below(4);
  const bool has_memory = generator.below(3) == 0;
  Instance instance;
  double accuracy = 1;
  for (std::uint32_t file = 0, count = 2 + generator.below(3); file < count; ++file) {
    ExitsInstance own = generator.instance(nodes, has_memory, false, generator.below(3));
    if (file > 0) own.cluster = instance.files.front().cluster;
    accuracy -= (1 + generator.below(6)) / 64.0;
    for (Profile& profile : own.profiles) {
      profile.exits.clear();
      profile.accuracy = accuracy;
      profile.model_sha256 = profile.chain_sha256 = sha256(fmt::format("file {}", file));
    }
    if (file == 0) instance.together = own;
    for (std::uint32_t node = 0; node < nodes && file > 0; ++node)
      set_variant_profile(instance.together.profiles[node], fmt::format("v{}", file), accuracy, own.profiles[node]);
    instance.files.push_back(std::move(own));
  }
  return instance;
}

// Often one that only some of the files can meet.
Question random_question(ExitsGenerator& generator, const Instance& instance) {
  Question question{.objective = kAsked[generator.below(4)]};
  const ExitsInstance& file = instance.files[generator.below(static_cast<std::uint32_t>(instance.files.size()))];
  if (const auto some = run_planner(file.request({}), "exhaustive"); some && generator.below(3) > 0)
    limit_of(question, Objective::kLatency) = some->values.latency_ms;
  return question;
}

TEST(VariantPlans, AreTheBestOfAllFilesAndPlacements) {
  ExitsGenerator generator{std::mt19937_64(48)};
  int of_variants = 0, of_full = 0, infeasible = 0;
  for (int round = 0; round < rounds(1'000); ++round) {
    SCOPED_TRACE(fmt::format("round {}", round));
    const Instance instance = random_instance(generator);
    const Question of_one_file = random_question(generator, instance);
    Question question = of_one_file;
    const double least = (46 + generator.below(18)) / 64.0;
    limit_of(question, Objective::kAccuracy) = least;
    question.prefers_full_model = round % 2 == 0;
    std::optional<double> best;
    bool is_sure = true;
    for (const ExitsInstance& file : instance.files) {
      if (file.accuracy(0) < least || (best && question.prefers_full_model)) continue;
      const auto plan = run_planner(file.request(of_one_file), "exhaustive");
      is_sure = is_sure && (plan ? plan->stats.note.empty() : plan.error().code == ErrorCode::kInfeasible);
      if (plan) best = std::min(best.value_or(1e300), plan->values.of(question.objective));
    }
    if (!is_sure) continue;
    const PlanRequest request = instance.together.request(question);
    const auto found = run_planner(request, "auto");
    ASSERT_EQ(found.has_value(), best.has_value()) << (found ? "" : found.error().message);
    if (!found) {
      EXPECT_EQ(found.error().code, ErrorCode::kInfeasible);
      ++infeasible;
      continue;
    }
    EXPECT_NEAR(found->values.of(question.objective), *best, 1e-9 * (1 + *best));
    EXPECT_GE(found->values.accuracy, least);
    // The plan names the file whose blocks it places.
    const Profile* const file = variant_profile(instance.together.profiles[0], found->plan.variant);
    ASSERT_NE(file, nullptr);
    EXPECT_EQ(found->plan.model_sha256, file->model_sha256);
    EXPECT_EQ(estimate(request.cost, found->plan).value(), found->estimate);
    ++(found->plan.variant.empty() ? of_full : of_variants);
  }
  EXPECT_GT(std::min({of_variants, of_full, infeasible}), 20);
}

TEST(VariantPlans, ALooserLimitIsNeverWorseAndNoLimitLosesNothing) {
  ExitsGenerator generator{std::mt19937_64(49)};
  int gains = 0;
  for (int round = 0; round < rounds(750); ++round) {
    SCOPED_TRACE(fmt::format("round {}", round));
    const Instance instance = random_instance(generator);
    Question question = random_question(generator, instance);
    const auto unlimited = run_planner(instance.together.request(question), "auto");
    const auto full = run_planner(instance.files.front().request(question), "auto");
    ASSERT_EQ(unlimited.has_value(), full.has_value());
    if (full) {
      EXPECT_EQ(unlimited->plan, full->plan);
    }
    std::optional<double> before;
    for (int least = 64; least >= 38; least -= 2) {
      limit_of(question, Objective::kAccuracy) = least / 64.0;
      const auto found = run_planner(instance.together.request(question), "auto");
      ASSERT_TRUE(found || !before) << least;
      if (!found) continue;
      const double value = found->values.of(question.objective);
      EXPECT_LE(value, before.value_or(value) * (1 + 1e-9)) << least;
      gains += before && value < *before ? 1 : 0;
      before = value;
    }
  }
  EXPECT_GT(gains, 20);
}

Profile two_blocks(const std::string& file, double ms) {
  return {.model_sha256 = sha256(file),
          .chain_sha256 = sha256(file),
          .blocks = {{.name = "a", .time = Millis(ms / 2)}, {.name = "b", .time = Millis(ms / 2)}},
          .cuts = {{.bytes = 100}, {.bytes = 100}, {.bytes = 10}}};
}

// The gateway takes 200, 80 and 20 ms, and the server a tenth of that.
ExitsInstance gateway_and_server() {
  ExitsInstance site;
  site.cluster.nodes = {{.name = "gateway"}, {.name = "server"}};
  site.cluster.links = {{.from = NodeId{0}, .to = NodeId{1}, .bytes_per_s = 1e6, .back_bytes_per_s = 1e6}};
  for (const double scale : {1.0, 0.1}) {
    Profile& full = site.profiles.emplace_back(two_blocks("full", 200 * scale));
    set_variant_profile(full, "half", 0.98, two_blocks("half", 80 * scale));
    set_variant_profile(full, "tiny", 0.9, two_blocks("tiny", 20 * scale));
  }
  return site;
}

TEST(VariantPlans, KeepAVariantOnTheSourceWhereBlocksMustStay) {
  Question question{.keep_on_source = 1};
  limit_of(question, Objective::kAccuracy) = 0.95;
  const ExitsInstance site = gateway_and_server();
  const Plan plan = run_planner(site.request(question), "auto").value().plan;
  EXPECT_EQ(plan.variant, "half");
  EXPECT_EQ(plan.route, std::vector<std::string>{"gateway"});
}

// The active plan's name while the server is up, down, and up again.
std::vector<std::string> plans_around_an_outage(std::optional<double> least, double rate_per_s, std::optional<double> deadline) {
  const ExitsInstance site = gateway_and_server();
  Question question{.prefers_full_model = true};
  limit_of(question, Objective::kAccuracy) = least;
  limit_of(question, Objective::kLatency) = deadline;
  adapt::ModelReplanner plans(site.request(question), rate_per_s);
  adapt::ControlState state(site.cluster, {.probes = false});
  std::vector<std::string> names;
  adapt::Observation seen;
  for (const bool is_up : {true, false, true}) {
    seen.nodes = {{1, is_up}};
    for (int steps = 0; steps < 30; ++steps) {
      adapt::Decision decision = adapt::step(std::move(state), seen, plans);
      state = std::move(decision.state);
      seen = {.now = seen.now + Millis(1000)};
      for (const adapt::Action& action : decision.actions)
        if (action.kind == adapt::Action::Kind::kInstall || action.kind == adapt::Action::Kind::kTrial)
          seen.ready.push_back(action.installation);
    }
    names.push_back(plans.name(
        std::ranges::find(state.routes.sessions(), state.active.value(), &dispatch::RouteSet::Session::key)->route.plan));
  }
  return names;
}

TEST(VariantPlans, TheControllerFallsBackNoFurtherThanTheDemandNeeds) {
  const auto around = [](const std::string& variant) {
    return std::vector<std::string>{"everything on server", "everything on gateway" + variant, "everything on server"};
  };
  EXPECT_EQ(plans_around_an_outage(0.9, 4, std::nullopt), around(""));
  EXPECT_EQ(plans_around_an_outage(0.9, 10, std::nullopt), around(" (variant half)"));
  EXPECT_EQ(plans_around_an_outage(0.9, 30, std::nullopt), around(" (variant tiny)"));
  EXPECT_EQ(plans_around_an_outage(0.9, 0, 100), around(" (variant half)"));
  EXPECT_EQ(plans_around_an_outage(0.9, 0, 50), around(" (variant tiny)"));
  // The accuracy limit holds even if the demand is then missed.
  EXPECT_EQ(plans_around_an_outage(0.95, 30, std::nullopt), around(" (variant half)"));
  EXPECT_EQ(plans_around_an_outage(std::nullopt, 30, std::nullopt), around(""));
}

}  // namespace
}  // namespace tideline::variant_plans
