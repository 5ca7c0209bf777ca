// An edit changes one zone of the file, and only the zone that its author saw. tests/page saves zones in a running fleet.
#include "control/dashboard/zone_edit.h"

#include <fmt/format.h>
#include <gmock/gmock.h>

namespace tideline::page {
namespace {

constexpr std::string_view kLeftHalf = "[[0, 0], [0.5, 0], [0, 1]]", kWhole = "[[0, 0], [1, 0], [0, 1]]";

std::string zone_edited(const std::string& text, std::string_view before, std::string_view points) {
  const auto result = with_zone_edit(
      text, "f.yaml", fmt::format(R"({{"task": "door", "zone": "a", "before": {}, "points": {}}})", before, points));
  return result ? *result : result.error().message;
}

TEST(ZoneEdit, AddingAndDeletingRestoresTheFile) {
  for (const std::string text : {"tasks:\n  - name: door  # front\n  - name: yard\n", "tasks: [{name: door}]",
                                 "tasks:\n- name: door\n  zones:\n    b: [[0,0],[1,1],[0,1]] # lawn\n"}) {
    const std::string added = zone_edited(text, "[]", kWhole);
    EXPECT_THAT(added, testing::HasSubstr(kWhole));
    EXPECT_EQ(zone_edited(added, kWhole, "[]"), text);
  }
}

TEST(ZoneEdit, KeepsOtherKeysAndRefusesConflicts) {
  const auto file = [](std::string_view points) {
    return fmt::format("tasks:\n- name: door\n  zones:\n    a: {{points: {}, min_stay: 5s}}\n", points);
  };
  EXPECT_EQ(zone_edited(file(kWhole), kWhole, kLeftHalf), file(kLeftHalf));
  EXPECT_THAT(zone_edited(file(kWhole), kLeftHalf, "[]"), testing::HasSubstr("changed elsewhere"));
  EXPECT_THAT(zone_edited(file(kWhole), kWhole, "[[0, 0], [1, 1], [1, 0], [0, 1]]"), testing::HasSubstr("cross"));
}

TEST(ZoneEdit, TakesAnyPrintableName) {
  const auto with_zone = [](const std::string& text, const std::string& name, std::string_view before, std::string_view points) {
    return with_zone_edit(text, "f.yaml",
                          fmt::format(R"({{"task": "door", "zone": "{}", "before": {}, "points": {}}})", name, before, points));
  };
  for (const std::string text : {"tasks:\n  - name: door\n", "tasks:\n- name: door\n  zones:\n    b: [[0,0],[1,1],[0,1]]\n",
                                 "tasks: [{name: door, zones: {b: [[0,0],[1,1],[0,1]]}}]"}) {
    for (const std::string name : {"K\u00fcche", "Tom's desk", R"(a: \"b\" #c, [d] \\)", "null", "${HOME}"}) {
      const Result<std::string> added = with_zone(text, name, "[]", kWhole);
      ASSERT_TRUE(added) << name << ": " << added.error().message;
      EXPECT_EQ(with_zone(with_zone(*added, name, kWhole, kLeftHalf).value(), name, kLeftHalf, "[]").value(), text) << name;
    }
    for (const std::string name : {"", " a", "a\\nb", "a\\u001b[2J"}) EXPECT_FALSE(with_zone(text, name, "[]", kWhole)) << name;
  }
}

}  // namespace
}  // namespace tideline::page
