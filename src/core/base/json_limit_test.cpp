// Goal: JSON within the limit on bytes cannot take gigabytes of memory. Method: the smallest values, many times.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/base/json.h"

namespace tideline {
namespace {

std::string array_of_empty_arrays(std::size_t count) {
  std::string text = "[";
  for (std::size_t i = 1; i < count; ++i) text += "[],";
  return text + "[]]";
}

TEST(JsonLimit, TooManyValuesAreRefusedBeforeTheyAreBuilt) {
  EXPECT_EQ(parse_json(array_of_empty_arrays(100'000), "t.json")->size(), 100'000U);
  const auto refused = parse_json(array_of_empty_arrays(6'000'000), "t.json");
  ASSERT_FALSE(refused);
  EXPECT_THAT(refused.error().message, testing::StartsWith("t.json: too many values"));
}

}  // namespace
}  // namespace tideline
