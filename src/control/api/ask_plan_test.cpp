// Goal: a program that asks for a plan is told what the command prints. Method: the tables of examples/.
#include "planning/choose/ask_plan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>

namespace tideline {
namespace {

using testing::HasSubstr;

std::string example(const std::string& file) {
  return std::string(std::getenv("TIDELINE_SOURCE_DIR")) + "/examples/tables/" + file;
}

TEST(AskPlan, AnswersWithReasons) {
  PlanQuery query{.table = example("site.json"), .question = {.objective = Objective::kEnergy}};
  ASSERT_TRUE(add_limit("latency=200ms", query.question.limits));
  const auto reply = ask_plan(query, {});
  ASSERT_TRUE(reply) << reply.error().message;
  ASSERT_EQ(reply->best.parts.size(), 1u);
  EXPECT_EQ(reply->best.parts[0].node, "gateway");
  EXPECT_LE(reply->best.values.latency_ms, 200);
  EXPECT_THAT(reply->verdict, HasSubstr("Do not split: everything on gateway is best."));
  EXPECT_THAT(reply->json, HasSubstr("\"objective\": \"energy\""));
  ASSERT_FALSE(reply->others.empty());
  EXPECT_THAT(reply->others[0].why_not, HasSubstr("the limit is 200 ms"));
  for (const PlannedWay& other : reply->others) {
    const bool is_possible = other.why_not.empty();
    EXPECT_TRUE(!is_possible || other.values.energy_j >= reply->best.values.energy_j * (1 - 1e-9)) << other.name;
  }
}

// What no plan meets is an error that names the limits; so is a question about nothing.
TEST(AskPlan, SaysWhyThereIsNone) {
  PlanQuery query{.table = example("site.json")};
  ASSERT_TRUE(add_limit("latency=1ms", query.question.limits));
  const auto none = ask_plan(query, {});
  ASSERT_FALSE(none);
  EXPECT_EQ(none.error().code, ErrorCode::kInfeasible);
  EXPECT_THAT(none.error().message, HasSubstr("no plan meets latency <= 1.00 ms"));
  EXPECT_THAT(ask_plan({.table = query.table, .sample = "a.jpg"}, {}).error().message, HasSubstr("need a model"));
  EXPECT_EQ(ask_plan({}, {}).error().code, ErrorCode::kInvalidArgument);
}

}  // namespace
}  // namespace tideline
