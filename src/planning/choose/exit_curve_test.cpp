// Goal: a limit on accuracy takes the loosest threshold that was measured to keep it, and damaged curves are refused.
#include "planning/choose/exit_curve.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace tideline {
namespace {

using testing::HasSubstr;

// As `evaluate --exits` writes it, other keys included. Accuracy falls, and rises once more.
constexpr std::string_view kCurve = R"({"samples": 100, "measure": "margin", "thresholds": [
  {"threshold": 1, "accuracy": {"value": 0.9, "low": 0.8, "high": 1}, "time_ms": 3,
   "exits": [{"output": "a", "left": {"value": 0}, "bytes": 7}, {"output": "b", "left": {"value": 0}}]},
  {"threshold": 0.5, "accuracy": {"value": 0.8}, "exits": [
    {"output": "a", "left": {"value": 0.25}}, {"output": "b", "left": {"value": 0.25}}]},
  {"threshold": 0.25, "accuracy": {"value": 0.85}, "exits": [
    {"output": "a", "left": {"value": 0.5}}, {"output": "b", "left": {"value": 0.125}}]},
  {"threshold": 0, "accuracy": {"value": 0.5}, "exits": [
    {"output": "a", "left": {"value": 1}}, {"output": "b", "left": {"value": 0}}]}]})";

TEST(ExitCurve, TheLoosestThresholdThatKeepsTheAccuracy) {
  const auto curve = parse_exit_curve(kCurve, "exits.json");
  ASSERT_TRUE(curve) << curve.error().message;
  EXPECT_EQ(curve->measure, ExitMeasure::kMargin);
  ASSERT_EQ(curve->points.size(), 4u);
  EXPECT_EQ(loosest_within(*curve, 0.4).threshold, 0);
  EXPECT_EQ(loosest_within(*curve, 0.8).threshold, 0.25);
  EXPECT_EQ(loosest_within(*curve, 0.85).share.at("a"), 0.5);
  EXPECT_EQ(loosest_within(*curve, 0.86).threshold, 1);
  EXPECT_EQ(loosest_within(*curve, 0.99).threshold, 1);
}

TEST(ExitCurve, DamageIsNamed) {
  const auto refused = [](std::string_view from, std::string_view to, const char* part) {
    std::string text(kCurve);
    text.replace(text.find(from), from.size(), to);
    const auto curve = parse_exit_curve(text, "exits.json");
    ASSERT_FALSE(curve) << to;
    EXPECT_THAT(curve.error().message, HasSubstr(part));
    EXPECT_THAT(curve.error().message, HasSubstr("exits.json"));
  };
  refused("margin", "width", "entropy, margin or probability");
  refused("0.8}, \"exits\"", "8}, \"exits\"", "thresholds[1].accuracy.value");
  refused("\"b\"", "\"c\"", "exits differ");
  refused("\"left\": {\"value\": 0.5}", "\"left\": 0.5", "left");
}

}  // namespace
}  // namespace tideline
