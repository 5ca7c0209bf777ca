// Goal: an SSD's priors are those that its network was trained with. Method: SSD300's, computed by a script from the published
// numbers in other formulas; and what each setting changes, by hand.
#include "models/output/priors.h"

#include <span>

#include <gtest/gtest.h>

#include "models/output/ssd300_priors.h"

namespace tideline {
namespace {

OutputStep ssd(const std::string& priors, const std::string& size = "[300, 300]") {
  const auto steps =
      parse_output_steps(R"([{"boxes": {"format": "ssd", "score": 0.5, "size": )" + size + R"(, "priors": [)" + priors + "]}}]");
  EXPECT_TRUE(steps) << steps.error().message;
  return steps ? steps->front() : OutputStep{};
}

// The lines of docs/formats/model.md.
std::string ssd300(const std::string& more = "") {
  return R"({"cells": [38, 38], "step": 8, "min": 30, "max": 60, "ratios": [2])" + more + "}," +
         R"({"cells": [19, 19], "step": 16, "min": 60, "max": 111, "ratios": [2, 3])" + more + "}," +
         R"({"cells": [10, 10], "step": 32, "min": 111, "max": 162, "ratios": [2, 3])" + more + "}," +
         R"({"cells": [5, 5], "step": 64, "min": 162, "max": 213, "ratios": [2, 3])" + more + "}," +
         R"({"cells": [3, 3], "step": 100, "min": 213, "max": 264, "ratios": [2])" + more + "}," +
         R"({"cells": [1, 1], "step": 300, "min": 264, "max": 315, "ratios": [2])" + more + "}";
}

std::array<double, 4> corners(const Prior& p) {
  return {(p.cx - p.width / 2) / 300, (p.cy - p.height / 2) / 300, (p.cx + p.width / 2) / 300, (p.cy + p.height / 2) / 300};
}

void expect_published(const std::vector<Prior>& priors, std::span<const PublishedPrior> published, std::size_t count,
                      double sum) {
  ASSERT_EQ(priors.size(), count);
  for (const PublishedPrior& expected : published) {
    const auto found = corners(priors[expected.row]);
    for (const auto& [value, wanted] :
         {std::pair{found[0], expected.x1}, {found[1], expected.y1}, {found[2], expected.x2}, {found[3], expected.y2}})
      EXPECT_NEAR(value, wanted, 1e-8) << "prior " << expected.row;
  }
  double all = 0;
  for (std::size_t row = 0; row < priors.size(); ++row) {
    const auto box = corners(priors[row]);
    all += static_cast<double>(row + 1) * (box[0] + 2 * box[1] + 3 * box[2] + 4 * box[3]);
  }
  EXPECT_NEAR(all / static_cast<double>(count), sum, 1e-6 * sum);
}

TEST(Priors, AreThoseOfSsd300) {
  expect_published(priors_of(ssd(ssd300())), kSsd300, kSsd300Count, kSsd300Sum);
  expect_published(priors_of(ssd(ssd300(R"(, "clip": true)"))), kSsd300Clipped, kSsd300ClippedCount, kSsd300ClippedSum);
}

std::vector<std::array<double, 2>> sizes_of(const std::vector<Prior>& priors) {
  std::vector<std::array<double, 2>> sizes;
  for (const Prior& prior : priors) sizes.push_back({prior.width, prior.height});
  return sizes;
}

TEST(Priors, ComeInTheNetworksOrder) {
  using Sizes = std::vector<std::array<double, 2>>;
  const std::string cell = R"({"cells": [1, 1], "min": 20, "max": 45, "ratios": [4])";
  EXPECT_EQ(sizes_of(priors_of(ssd(cell + "}"))), (Sizes{{20, 20}, {30, 30}, {40, 10}, {10, 40}}));
  EXPECT_EQ(sizes_of(priors_of(ssd(cell + R"(, "order": ["min", "ratios", "max"]})"))),
            (Sizes{{20, 20}, {40, 10}, {10, 40}, {30, 30}}));
  EXPECT_EQ(sizes_of(priors_of(ssd(R"({"cells": [1, 1], "sizes": [[30, 30], [84.85, 42.4]]})"))),
            (Sizes{{30, 30}, {84.85, 42.4}}));
}

TEST(Priors, StepAndClip) {
  const auto at = [](const std::string& more) {
    return priors_of(ssd(R"({"cells": [2, 1], "min": 90, "ratios": [4])" + more + "}", "[100, 60]"));
  };
  EXPECT_EQ(at("")[3].cx, 75);
  EXPECT_EQ(at(R"(, "step": 64)")[3].cx, 96);
  EXPECT_EQ(at(R"(, "step": [64, 20])")[3].cy, 10);
  // The wide box of the second cell, 180 x 45 around (75, 30).
  const Prior corners = at(R"(, "clip": true)")[4];
  EXPECT_EQ(corners.cx, 50);
  EXPECT_EQ(corners.width, 100);
  EXPECT_EQ(corners.height, 45);
  const Prior centre = at(R"(, "clip": "centre")")[4];
  EXPECT_EQ(centre.cx, 75);
  EXPECT_EQ(centre.width, 100);
  EXPECT_EQ(at(R"(, "clip": "centre", "step": 80)")[4].cx, 100);
  EXPECT_EQ(at(R"(, "clip": "size", "step": 80)")[4].cx, 120);
}

}  // namespace
}  // namespace tideline
