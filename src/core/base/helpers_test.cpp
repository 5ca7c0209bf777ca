// Goal: trim, quantile and intersection_over_union give the results of their definitions, worked out by hand.
#include <limits>
#include <vector>

#include <gtest/gtest.h>

#include "core/base/box_overlap.h"
#include "core/base/quantile.h"
#include "core/base/trim.h"

namespace tideline {
namespace {

TEST(Trim, RemovesOnlyTheGivenCharactersAtTheEnds) {
  EXPECT_EQ(trim(" \ta b\r\n"), "a b");
  EXPECT_EQ(trim("\" a\n\"", " \""), "a\n");
  EXPECT_EQ(trim("a"), "a");
  EXPECT_EQ(trim(" \n"), "");
  EXPECT_EQ(trim({}), "");
}

TEST(Quantile, EachRuleHasItsOwnPosition) {
  struct Row {
    QuantileRule rule;
    double median;
    double at_five_eighths;
  };
  using enum QuantileRule;
  const std::vector<double> values{40, 10, 30, 20};
  for (const Row& row :
       {Row{kLinear, 25, 28.75}, Row{kLower, 20, 20}, Row{kNearest, 30, 30}, Row{kNearestRank, 20, 30}, Row{kNextRank, 30, 30}}) {
    SCOPED_TRACE(static_cast<int>(row.rule));
    EXPECT_EQ(quantile(values, 0, row.rule), 10);
    EXPECT_EQ(quantile(values, 0.5, row.rule), row.median);
    EXPECT_EQ(quantile(values, 0.625, row.rule), row.at_five_eighths);
    EXPECT_EQ(quantile(values, 1, row.rule), 40);
    EXPECT_EQ(quantile({7}, 0.5, row.rule), 7);
    EXPECT_EQ(quantile({}, 0.5, row.rule), 0);
  }
  EXPECT_EQ(quantile(values, 0.2, kNearest), 20);
  EXPECT_EQ(quantile(values, 0.2, kNextRank), 10);
}

TEST(BoxOverlap, IsTheSharedAreaOverTheCoveredArea) {
  struct Corners {
    double x1, y1, x2, y2;
  };
  const Corners square{0, 0, 2, 2}, point{1, 1, 1, 1};
  EXPECT_EQ(intersection_over_union(square, square), 1);
  EXPECT_EQ(intersection_over_union(square, {1, 1, 3, 3}), 1.0 / 7);
  EXPECT_EQ(intersection_over_union(square, {2, 0, 4, 2}), 0);
  EXPECT_EQ(intersection_over_union(square, {3, 3, 4, 4}), 0);
  EXPECT_EQ(intersection_over_union(point, point), 0);
  EXPECT_EQ(intersection_over_union(square, {0, 0, 2, std::numeric_limits<double>::quiet_NaN()}), 0);
}

}  // namespace
}  // namespace tideline
