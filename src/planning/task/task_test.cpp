#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/base/quantities.h"
#include "planning/task/options.h"
#include "planning/task/rules.h"

namespace tideline {
namespace {

using testing::HasSubstr;

TaskSpec spec_with(EntryPoint entry, const std::vector<std::pair<std::string, std::string>>& settings,
                   const char* cluster = "c.yaml") {
  TaskSpec spec{.entry = entry, .cluster = cluster};
  for (const auto& [name, value] : settings) set_option(spec, name, value);
  return spec;
}

TEST(Quantities, WorkWithAndWithoutTheirUnit) {
  for (const char* text : {"2", "2s", " 2.0 ", "2000ms", "+2", "0.2e1"})
    EXPECT_EQ(parse_seconds(text).value(), Millis(2000)) << text;
  for (const char* text : {"5", "5/s", "5 fps", "5Hz", "300/min"}) EXPECT_EQ(parse_frequency(text, 1, 10).value(), 5) << text;
  for (const char* text : {"", "-1", "nan", "1e", "2 parsecs", "1,5"}) {
    EXPECT_FALSE(parse_seconds(text)) << text;
    EXPECT_FALSE(parse_frequency(text, 0, 10)) << text;
  }
}

TEST(Quantities, ADeadlineThatMayBeMillisecondsNeedsItsUnit) {
  EXPECT_EQ(parse_latency("0.2").value(), Millis(200));
  EXPECT_EQ(parse_latency("200s").value(), Millis(200'000));
  EXPECT_THAT(parse_latency("200").error().message, HasSubstr("write 200ms or 200s"));
}

TEST(TaskOptions, EachNameMeansOneRowAtAnEntryPoint) {
  for (const EntryPoint entry : {kAtRun, kAtServe, kAtDetector, kAtLibrary, kAtTiles, kAtPlan, kAtWatch})
    for (const TaskOption& option : task_options()) {
      if ((option.where & entry) == 0) continue;
      EXPECT_EQ(find_option(option.flag, entry), &option) << option.flag;
      EXPECT_EQ(find_option(option.key(), entry), &option) << option.flag;
      EXPECT_TRUE(option.read != nullptr && !option.help.empty()) << option.flag;
    }
}

TEST(TaskOptions, TheDeadlineKeepsItsReleasedMeanings) {
  EXPECT_EQ(spec_with(kAtRun, {{"--deadline", "50ms"}}).exit_deadline, Millis(50));
  const TaskSpec served = spec_with(kAtServe, {{"--deadline", "50ms"}});
  EXPECT_EQ(served.exit_deadline, std::nullopt);
  EXPECT_EQ(served.choice.question.limits.of(Objective::kLatency), 50);
  for (const EntryPoint entry : {kAtRun, kAtServe, kAtLibrary})
    EXPECT_EQ(spec_with(entry, {{"--exit-deadline", "50ms"}}).exit_deadline, Millis(50));
}

// A key that names a file or a command of the operator's host must not appear here.
TEST(TaskOptions, ResourcesHaveOnlyTheAllowedKeys) {
  EXPECT_THAT(task_keys(kAtFleet | kAtResource),
              testing::UnorderedElementsAre("model", "source", "rate", "deadline", "frames", "devices", "count", "priority",
                                            "node", "keep_on_source", "tiles", "drop", "codec", "events", "tolerance",
                                            "min_accuracy", "max_loss", "following", "zones", "then", "work_stealing", "via",
                                            "exit", "private", "server", "dealer", "allowed_cuts"));
  EXPECT_THAT(task_keys(kAtThen | kAtResource),
              testing::UnorderedElementsAre("model", "rate", "deadline", "classes", "score", "pad", "max_boxes", "priority",
                                            "keep_on_source", "codec", "tolerance", "min_accuracy", "node", "via"));
}

TEST(TaskOptions, MessagesUseTheSpellingOfTheEntryPoint) {
  const std::string message = "--codec, --zone and --exit-deadline (--keep-on-source); see `tideline run --plan` and a--plan";
  EXPECT_EQ(respelled(message, kAtServe), message);
  EXPECT_THAT(respelled(message, kAtRun), HasSubstr("and --deadline (--keep"));
  EXPECT_EQ(respelled(message, kAtLibrary),
            "`codecs`, `zones` and `exit_deadline` (`keep_on_source`); see `tideline run --plan` and a--plan");
  EXPECT_THAT(respelled(message, kAtFleet), HasSubstr("`codec`, `zones`"));
}

TEST(TaskOptions, OnlyServicesThatLeaveThePlacementOpenPreferThisHost) {
  for (const EntryPoint entry : {kAtServe, kAtDetector, kAtLibrary, kAtWatch})
    EXPECT_TRUE(source_query_of(spec_with(entry, {{"--codec", "raw"}})).prefers_this_host) << entry;
  for (const EntryPoint entry : {kAtRun, kAtPlan, kAtTiles})
    EXPECT_FALSE(source_query_of(spec_with(entry, {})).prefers_this_host) << entry;
  for (const auto& [flag, value] : {std::pair{"--cuts", "a"},
                                    {"--then-cuts", "a"},
                                    {"--codec", "raw,raw"},
                                    {"--plan", "p.json"},
                                    {"--keep-on-source", "1"},
                                    {"--limit", "leakage=0.5"},
                                    {"--private", "true"}})
    EXPECT_FALSE(source_query_of(spec_with(kAtServe, {{flag, value}})).prefers_this_host) << flag;
}

TEST(TaskRules, AllErrorsAreReportedTogether) {
  const Status checked =
      check_task(spec_with(kAtLibrary, {{"timeout", "soon"}, {"then_scor", "1"}, {"adapt", "true"}, {"tiles", "2x2"}}, ""));
  ASSERT_FALSE(checked);
  for (const char* part : {"--timeout: ", "'then_score'", "--adapt needs --cluster", "--adapt cannot be used with --tiles"})
    EXPECT_THAT(checked.error().message, HasSubstr(part));
}

TEST(TaskRules, EachRuleNamesBothFeaturesAndNeedsBoth) {
  for (const TaskRule& rule : task_rules())
    for (const Feature other : rule.excludes) {
      const auto applies = [&](Features features) {
        return std::ranges::count(conflicts_of(features), &rule, &Conflict::rule) == 1;
      };
      SCOPED_TRACE(rule.reason);
      EXPECT_FALSE(feature_name(rule.subject).empty() || feature_name(other).empty());
      EXPECT_TRUE(applies({rule.subject, other, rule.only_in}));
      EXPECT_FALSE(applies({rule.subject, rule.only_in}) || applies({other, rule.only_in}));
      EXPECT_EQ(applies({rule.subject, other}), rule.only_in == Feature::kNone);
      EXPECT_EQ(applies({rule.subject, other, rule.only_in, rule.unless}), rule.unless == Feature::kNone);
    }
}

TEST(TaskRules, AServiceFailsOverAlsoFromAGivenPlacement) {
  const auto adapts = [](TaskSpec spec) {
    adapt_if_possible(spec);
    EXPECT_TRUE(check_task(spec));
    return spec.adapts;
  };
  EXPECT_TRUE(adapts(spec_with(kAtServe, {{"keep_on_source", "3"}, {"tiles", "off"}, {"deadline", "1"}})));
  for (const auto& [name, value] : {std::pair{"cuts", "conv1"}, {"plan", "a.json"}, {"split", "true"}, {"planner", "native"}})
    EXPECT_TRUE(adapts(spec_with(kAtServe, {{name, value}}))) << name;
  EXPECT_FALSE(adapts(spec_with(kAtServe, {{"keep_on_source", ""}}, "")));
  for (const auto& [name, value] : {std::pair{"tiles", "2x2"}, {"private", "true"}, {"exit_deadline", "1"}})
    EXPECT_FALSE(adapts(spec_with(kAtServe, {{name, value}}))) << name;
}

}  // namespace
}  // namespace tideline
