// Goal: two lists of boxes are the same result only when each box has a partner at its position. Method: lists written here.
#include "models/output/same_answer.h"

#include <vector>

#include <gtest/gtest.h>

#include "models/output/box_matches.h"

namespace tideline {
namespace {

using Rows = std::vector<std::vector<float>>;

template <class Compare>
auto compare_lists(const Rows& a, const Rows& b, std::int64_t pictures, const Compare& compare) {
  struct Flat {
    TensorSpec spec;
    std::vector<float> numbers;
  };
  const auto flatten = [pictures](const Rows& rows) {
    const std::int64_t width = rows.empty() ? 6 : std::ssize(rows[0]);
    Flat flat{{"boxes", DType::kFloat32, {std::ssize(rows), width}}, {}};
    if (pictures > 0) flat.spec.shape = {pictures, std::ssize(rows) / pictures, width};
    for (const auto& row : rows) flat.numbers.insert(flat.numbers.end(), row.begin(), row.end());
    return flat;
  };
  const Flat left = flatten(a);
  const Flat right = flatten(b);
  const TensorView one{&left.spec, std::as_bytes(std::span(left.numbers))};
  const TensorView other{&right.spec, std::as_bytes(std::span(right.numbers))};
  return compare(one, other);
}

bool same_boxes(const Rows& a, const Rows& b, std::int64_t pictures = 0) {
  return compare_lists(a, b, pictures, [](const TensorView& one, const TensorView& other) { return has_same_boxes(one, other); });
}

TEST(BoxDifference, PairsBoxesWhateverTheirOrderAndCount) {
  const auto apart = [](const Rows& a, const Rows& b, std::int64_t pictures = 0) {
    return compare_lists(a, b, pictures,
                         [](const TensorView& one, const TensorView& other) { return box_difference(one, other, 0.5); });
  };
  const std::vector<float> left{0, 0, 50, 100, 0.9F, 0}, right{150, 0, 200, 100, 0.6F, 0}, padding(6, -1);
  EXPECT_EQ(apart({}, {}), 0);
  EXPECT_EQ(apart({left, right}, {right, left}), 0);
  EXPECT_NEAR(apart({left, right}, {{4, 0, 50, 100, 0.9F, 0}, right}), 4.0 / 200, 1e-6);
  EXPECT_NEAR(apart({left}, {{0, 0, 50, 100, 0.7F, 0}}), 0.2, 1e-6);
  EXPECT_NEAR(apart({left, right}, {left}), 0.1, 1e-6);
  EXPECT_NEAR(apart({}, {left}), 0.4, 1e-6);
  EXPECT_NEAR(apart({left}, {{0, 0, 50, 100, 0.9F, 1}}), 0.4, 1e-6);
  EXPECT_NEAR(apart({left, padding}, {padding, left}, 2), 0.4, 1e-6);
}

TEST(SameBoxes, PositionsAndClassesCountButOrderAndScoresDoNot) {
  const std::vector<float> near{10, 10, 50, 110, 0.9F, 0};
  const std::vector<float> far{200, 10, 220, 60, 0.6F, 0};
  EXPECT_TRUE(same_boxes({}, {}));
  EXPECT_TRUE(same_boxes({near, far}, {far, {12, 9, 51, 112, 0.5F, 0}}));
  EXPECT_FALSE(same_boxes({near}, {{20, 10, 60, 110, 0.9F, 0}}));
  EXPECT_FALSE(same_boxes({near}, {{10, 10, 50, 110, 0.9F, 1}}));
  EXPECT_FALSE(same_boxes({near, near}, {near, far}));
  EXPECT_FALSE(same_boxes({near}, {}));
  EXPECT_TRUE(same_boxes({{5, 5, 5, 5, 1, 0}}, {{5, 5, 5, 5, 1, 0}})) << "a box without an area equals itself";
  const std::vector<float> padding(6, -1);
  EXPECT_TRUE(same_boxes({near, padding}, {near, padding}, 2));
  EXPECT_FALSE(same_boxes({near, padding}, {padding, near}, 2)) << "the box is in another picture of the batch";
}

TEST(SameBoxes, TextBoxesAreComparedByTheirCorners) {
  const std::vector<float> line{0, 0, 100, 0, 100, 20, 0, 20, 0.9F};
  EXPECT_TRUE(same_boxes({line}, {{1, 0, 101, 1, 100, 21, 0, 20, 0.8F}}));
  EXPECT_FALSE(same_boxes({line}, {{0, 15, 100, 15, 100, 35, 0, 35, 0.9F}}));
}

}  // namespace
}  // namespace tideline
