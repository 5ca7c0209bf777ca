// One key changes in each way of writing YAML, and every other byte stays.
#include "core/yaml_edit/yaml_edit.h"

#include <gtest/gtest.h>

#include "core/base/text.h"

namespace tideline {
namespace {

std::string edited(const std::string& text, std::string_view path, const std::optional<std::string>& value = {}) {
  const auto result = edit_yaml(text, "f.yaml", split(path, '.'), value);
  return result ? *result : "refused";
}

TEST(YamlEdit, Replaces) {
  EXPECT_EQ(edited("# K\xc3\xbc\na: 1  # one\nb: 2", "a", "[3]"), "# K\xc3\xbc\na: [3]  # one\nb: 2");
  EXPECT_EQ(edited("a:\n- 1 # it's one\n- 2\n# of b\nb: 2\n", "a", "3"), "# it's one\na: 3\n# of b\nb: 2\n");
  EXPECT_EQ(edited("- {a: 'x'', #}', b: [1, 2]}\n", "0.a", "3"), "- {a: 3, b: [1, 2]}\n");
  EXPECT_EQ(edited("\xef\xbb\xbfx: 1\r\ny:\r\nz: 2\r\n", "y", "3"), "\xef\xbb\xbfx: 1\r\ny: 3\r\nz: 2\r\n");
}

TEST(YamlEdit, Adds) {
  EXPECT_EQ(edited("- a:\n    - x#y # c\n\n- a: 2\n", "0.b", "3"), "- a:\n    - x#y # c\n  b: 3\n\n- a: 2\n");
  EXPECT_EQ(edited("a: 1\r\n", "null", "3"), "a: 1\r\n\"null\": 3\r\n");
  EXPECT_EQ(edited(R"({"a":"\"}"})", "b", "3"), R"({"a":"\"}", "b": 3})");
  EXPECT_EQ(edited("a: {}", "a.b", "3"), "a: {\"b\": 3}");
}

TEST(YamlEdit, Removes) {
  EXPECT_EQ(edited("a: 1\nb:\n  c: 2\nd: 3\n", "b"), "a: 1\nd: 3\n");
  EXPECT_EQ(edited("a: 1 # c\nb: 2\n", "a"), "# c\nb: 2\n");
  EXPECT_EQ(edited("{a: 1, b: 2}", "a"), "{b: 2}");
  EXPECT_EQ(edited("{a: 1, b: 2}", "b"), "{a: 1}");
}

TEST(YamlEdit, ReadsKeysWithNoBreakSpacesAsTheReaderDoes) {
  EXPECT_EQ(edited("x\u00a0: 1\ny: 2\n", "x"), "y: 2\n");
  EXPECT_EQ(edited("x\u00a0: {y\u00a0: 1}\n", "x.y", "2"), "x\u00a0: {y\u00a0: 2}\n");
  EXPECT_EQ(edited("x: 1\n", "\u00a0y", "2"), "x: 1\n\"\u00a0y\": 2\n");
  EXPECT_EQ(edited("\"x\u00a0\": 1\nx: 2\n", "x"), "\"x\u00a0\": 1\n");
}

TEST(YamlEdit, OverridesAMergedKeyButCannotRemoveIt) {
  const std::string shared = "a: &s {x: 1}\n";
  EXPECT_EQ(edited(shared + "b: {<<: *s}", "b.x", "2"), shared + "b: {<<: *s, x: 2}");
  EXPECT_EQ(edited(shared + "b: {<<: *s}", "b.x"), "refused");
  EXPECT_EQ(edited(shared + "b: {<<: *s, x: 2}", "b.x"), "refused");
}

TEST(YamlEdit, RefusesToChangeAnythingElse) {
  for (const char* path : {"a.x", "b.x", "a", "c.x"}) EXPECT_EQ(edited("a: &s {x: 1}\nb: *s\n", path, "2"), "refused") << path;
  EXPECT_EQ(edited("{a: 1}", "a", "2, b: 3"), "refused");
}

}  // namespace
}  // namespace tideline
