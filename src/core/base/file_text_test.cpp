// Goal: a file as people, Windows and other tools save or type it is read as the clean one, or refused with the cause. Method:
// one document in many forms, each through the reader that every file of its format goes through.
#include <cmath>
#include <functional>

#include <gtest/gtest.h>

#include "core/base/file_text.h"
#include "core/base/json.h"
#include "core/base/number.h"
#include "core/base/suggest.h"
#include "core/base/units.h"
#include "core/base/yaml.h"

namespace tideline {
namespace {

std::string utf16(std::string_view ascii, bool little_endian, bool mark) {
  std::string bytes = !mark ? "" : little_endian ? "\xff\xfe" : "\xfe\xff";
  for (const char c : ascii) bytes += little_endian ? std::string{c, '\0'} : std::string{'\0', c};
  return bytes;
}

std::string replaced(std::string text, std::string_view what, std::string_view with) {
  for (std::size_t at = text.find(what); at != std::string::npos; at = text.find(what, at + with.size()))
    text.replace(at, what.size(), with);
  return text;
}

std::string text_in(std::string_view bytes) {
  std::string storage;
  const auto text = text_of(bytes, "f", storage);
  return text ? std::string(*text) : text.error().message;
}

template <typename T>
T value_or(const Result<T>& result, T fallback) {
  return result ? *result : fallback;
}

// The same text from every system and editor.
const std::vector<std::pair<std::string, std::function<std::string(std::string)>>>& forms() {
  static const std::vector<std::pair<std::string, std::function<std::string(std::string)>>> all{
      {"as it is", [](std::string text) { return text; }},
      {"byte order mark", [](const std::string& text) { return "\xef\xbb\xbf" + text; }},
      {"Windows", [](std::string text) { return replaced(std::move(text), "\n", "\r\n"); }},
      {"old Mac", [](std::string text) { return replaced(std::move(text), "\n", "\r"); }},
      {"UTF-16, little-endian", [](const std::string& text) { return utf16(text, true, true); }},
      {"UTF-16, big-endian", [](const std::string& text) { return utf16(text, false, true); }},
      {"Notepad's Unicode", [](std::string text) { return utf16(replaced(std::move(text), "\n", "\r\n"), true, true); }},
      {"empty lines", [](const std::string& text) { return "\n  \n" + replaced(text, "\n", "\n\n") + "\n\t\n"; }},
      {"spaces at the ends", [](std::string text) { return replaced(std::move(text), "\n", "   \n"); }},
  };
  return all;
}

TEST(FileText, IsTheSameFromEverySystem) {
  const std::string yaml = "nodes:\n  - name: pi\n    threads: 4\n";
  const std::string json = "{\"name\": \"pi\",\n \"threads\": 4}\n";
  for (const auto& [name, form] : forms()) {
    SCOPED_TRACE(name);
    const auto root = parse_yaml(form(yaml), "c.yaml");
    ASSERT_TRUE(root) << root.error().message;
    auto node = root->map()->required("nodes").list()->at(0).map();
    EXPECT_EQ(node->required("name").text().value(), "pi");
    EXPECT_EQ(node->required("threads").integer().value(), 4);
    const auto read = parse_json(form(json), "t.json");
    ASSERT_TRUE(read) << read.error().message;
    EXPECT_EQ(*read, nlohmann::json::parse(json));
  }
}

TEST(FileText, ConvertsEveryCharacterOfUtf16) {
  EXPECT_EQ(text_in(std::string_view("\xff\xfe\xfc\x00\x64\x5c\x3d\xd8\xf7\xdc", 10)), "\u00fc\u5c64\U0001f4f7");
  EXPECT_EQ(text_in(std::string_view("\xff\xfe\x3d\xd8", 4)), "\ufffd") << "half of a pair";
  EXPECT_EQ(text_in(std::string_view("\xff\xfe\x3d\xd8z\0", 6)), "\ufffdz");
  EXPECT_NE(text_in(utf16("a: 1", true, false)).find("UTF-16 without its mark"), std::string::npos);
}

TEST(FileText, AWordAtTheOffsetOfTarsMagicIsText) {
  const std::string before(256, 'x');
  EXPECT_EQ(known_content(before + "bustard\n"), "");
  EXPECT_NE(known_content(before + "xustar" + '\0' + "00"), "");
  EXPECT_NE(known_content(before + "xustar  " + '\0'), "");
}

TEST(FileText, NamesWhatIsNoText) {
  const auto expect = [](std::string_view bytes, std::string_view what) {
    EXPECT_NE(text_in(bytes).find(what), std::string::npos) << text_in(bytes);
    EXPECT_NE(mistaken_for(bytes).find(what), std::string::npos);
  };
  expect("version https://git-lfs.github.com/spec/v1\noid sha256:00\nsize 1\n", "git lfs pull");
  expect("\n<!DOCTYPE html>\n<html>", "a web page");
  expect("PK\x03\x04....archive/data.pkl", "a PyTorch file");
  expect("PK\x03\x04....x.npy", "numpy.save");
  expect("\x1f\x8b\x08", "gunzip");
  EXPECT_EQ(mistaken_for("nodes: []\n"), "");
  EXPECT_EQ(mistaken_for(""), "");
}

Result<YamlNode> value_in(const std::string& yaml) {
  TIDELINE_TRY(const YamlNode root, parse_yaml(yaml, "c.yaml"));
  TIDELINE_TRY(YamlMap map, root.map());
  return map.required("a");
}

TEST(Yaml, TruthAsPythonAndPeopleWriteIt) {
  for (const char* yes : {"true", "True", "TRUE"}) EXPECT_TRUE(value_in(std::string("a: ") + yes)->boolean_or(false).value());
  for (const char* no : {"false", "False", "FALSE"}) EXPECT_FALSE(value_in(std::string("a: ") + no)->boolean_or(true).value());
  for (const char* other : {"yes", "off", "1"})
    EXPECT_EQ(value_in(std::string("a: ") + other)->boolean_or(true).error().message,
              std::string("c.yaml:1:4: a: expected true or false, found '") + other + "'");
}

TEST(Yaml, WholeNumbersHaveManyForms) {
  for (const auto& [text, value] : std::vector<std::pair<std::string, std::int64_t>>{{"4", 4},
                                                                                     {"4.0", 4},
                                                                                     {"4.", 4},
                                                                                     {"+4", 4},
                                                                                     {"1e3", 1000},
                                                                                     {"1.5E1", 15},
                                                                                     {"-2.0", -2},
                                                                                     {"9007199254740993", 9007199254740993}})
    EXPECT_EQ(value_in("a: " + text)->integer().value(), value) << text;
  for (const std::string text : {"4.5", "1e300", ".nan", "0x10", "four", "4 4"})
    EXPECT_FALSE(value_in("a: " + text)->integer()) << text;
}

TEST(Yaml, MistypedNumbersAreNeverGuessed) {
  const auto why = [](const std::string& text) { return value_in("a: " + text)->number().error().message; };
  EXPECT_EQ(why("1,5"),
            "c.yaml:1:4: a: expected a finite number, found '1,5'; use a decimal point and no thousands separator: 1.5, 1500");
  EXPECT_EQ(why("'4'"), "c.yaml:1:4: a: expected a finite number, found '4'; remove the quotes");
  EXPECT_NE(why("50%").find("0.5"), std::string::npos);
  EXPECT_NE(why("1 000").find("without separators"), std::string::npos);
  EXPECT_NE(why("\u22125").find("typographic dash"), std::string::npos);
  EXPECT_EQ(why("\u22125").find("typographic dash"), why("\u22125").rfind("typographic dash")) << "said once";
}

TEST(Yaml, WhatPyYamlWritesTwiceIsReadTwice) {
  const auto root = parse_yaml("a: &id001\n- {x: 1}\n- &id002 two\nb: *id001\nc: *id002\n", "c.yaml");
  ASSERT_TRUE(root) << root.error().message;
  auto map = root->map();
  EXPECT_EQ(map->required("b").list()->at(0).map()->required("x").integer().value(), 1);
  EXPECT_EQ(map->required("c").text().value(), "two");
}

TEST(Yaml, MergeKeysGiveWhatIsNotSaid) {
  const auto root =
      parse_yaml("a: &a {x: 1, y: 1}\nb: &b {y: 2, z: 2}\nc: {<<: *a, x: 3}\nd:\n  <<: [*b, *a]\n  z: 4\n", "c.yaml");
  ASSERT_TRUE(root) << root.error().message;
  auto map = root->map();
  const auto values = [&](const char* key) {
    std::map<std::string, std::int64_t> all;
    for (const auto& [name, value] : map->required(key).map()->entries()) all[name] = value.integer().value();
    return all;
  };
  EXPECT_EQ(values("c"), (std::map<std::string, std::int64_t>{{"x", 3}, {"y", 1}}));
  EXPECT_EQ(values("d"), (std::map<std::string, std::int64_t>{{"x", 1}, {"y", 2}, {"z", 4}}));
  EXPECT_NE(parse_yaml("a: &a 1\nb: {<<: *a}\n", "c.yaml").error().message.find("'<<' takes a map"), std::string::npos);
}

// Nine lines that would be a thousand million values.
TEST(Yaml, AliasesHaveALimit) {
  std::string yaml = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n";
  for (int i = 1; i < 9; ++i) {
    yaml += "a" + std::to_string(i) + ": &a" + std::to_string(i) + " [";
    for (int k = 0; k < 10; ++k) yaml += (k > 0 ? ", *a" : "*a") + std::to_string(i - 1);
    yaml += "]\n";
  }
  EXPECT_NE(parse_yaml(yaml, "c.yaml").error().message.find("with its aliases"), std::string::npos);
  EXPECT_NE(parse_yaml("a: &a [*a]\n", "c.yaml").error().message.find("refers to the value that contains it"), std::string::npos);
  EXPECT_FALSE(parse_yaml("&a a: 1\nb: *a\n", "c.yaml"));
  EXPECT_FALSE(parse_yaml("a: &a x\n*a : 1\n", "c.yaml"));
}

TEST(Yaml, SaysWhichTypingIsWrong) {
  const auto why = [](std::string_view yaml) { return parse_yaml(yaml, "c.yaml").error().message; };
  EXPECT_EQ(why("a:\n\t- x\n"), "c.yaml:2:2: the line begins with a tab: YAML indents with spaces");
  EXPECT_NE(why("My cluster\na: 1\n").find("line 1, 'My cluster', is not a key with a value"), std::string::npos)
      << why("My cluster\na: 1\n");
  EXPECT_NE(why("a: \u201cx\u201d\n").find("typographic quote"), std::string::npos);
  EXPECT_NE(why("a:\u00a01\nb: 2\n").find("no-break space"), std::string::npos) << why("a:\u00a01\nb: 2\n");
  EXPECT_EQ(value_in("a: x\u00a0\n")->text().value(), "x");
  const auto list = value_in("a:\n  \u2013 x\n");
  EXPECT_NE(list->list().error().message.find("typographic dash"), std::string::npos) << list->list().error().message;
  auto other_case = parse_yaml("Name: x\n", "c.yaml")->map();
  EXPECT_NE(other_case->required("name").text().error().message.find("is 'Name' a misspelling of it?"), std::string::npos);
  EXPECT_NE(other_case->finish().error().message.find("did you mean 'name'?"), std::string::npos);
}

TEST(Json, SaysWhatIsNoJson) {
  const auto why = [](std::string_view json) { return parse_json(json, "t.json").error().message; };
  EXPECT_EQ(why("{\"a\": 1,}"), "t.json:1:9: trailing comma before the closing bracket: remove it");
  EXPECT_EQ(why("[1, 2,\n]"), "t.json:2:1: trailing comma before the closing bracket: remove it");
  for (const char* comment : {"{\"a\": 1 // one\n}", "{\n/* one */ \"a\": 1}", "# one\n{}"})
    EXPECT_NE(why(comment).find("JSON has no comments"), std::string::npos) << why(comment);
  EXPECT_NE(why("{'a': 1}").find("double quotes"), std::string::npos) << why("{'a': 1}");
  EXPECT_NE(why("{\"a\": True}").find("write true"), std::string::npos) << why("{\"a\": True}");
  EXPECT_NE(why("{\"a\": 1\n \"b\": 2}").find("a comma is missing"), std::string::npos) << why("{\"a\": 1\n \"b\": 2}");
  EXPECT_NE(why("{\"a\": [1, 2").find("is the file truncated?"), std::string::npos) << why("{\"a\": [1, 2");
  EXPECT_NE(why("{\"a\": 1,5}").find("decimal point"), std::string::npos) << why("{\"a\": 1,5}");
  EXPECT_NE(why("{\u201ca\u201d: 1}").find("typographic quotes"), std::string::npos) << why("{\u201ca\u201d: 1}");
  EXPECT_NE(why("{\"a\":\u00a01}").find("no-break space"), std::string::npos) << why("{\"a\":\u00a01}");
  EXPECT_NE(why("{\"a\": \"caf\xe9\"}").find("save the file as UTF-8"), std::string::npos) << why("{\"a\": \"caf\xe9\"}");
  EXPECT_NE(why("My table\n{\"a\": 1}").find("before the first bracket"), std::string::npos) << why("My table\n{\"a\": 1}");
}

TEST(Json, WholeNumbersHaveManyForms) {
  const auto json = parse_json("{\"a\": 4.0, \"b\": 1e3, \"c\": 4.5, \"d\": \"4\", \"e\": 18446744073709551615}", "t.json");
  JsonMap map(*json, "t.json", "");
  EXPECT_EQ(map.integer("a", 0, 10).value(), 4);
  EXPECT_EQ(map.integer("b", 0, 1000).value(), 1000);
  EXPECT_EQ(map.integer("c", 0, 10).error().message, "t.json: c: expected a whole number, found 4.5");
  EXPECT_EQ(map.integer("d", 0, 10).error().message, "t.json: d: expected a whole number, found \"4\"; remove the quotes");
  EXPECT_FALSE(map.integer("e", 0, 10));
  EXPECT_FALSE(whole_number(std::nan("")));
  EXPECT_FALSE(whole_number(1e300));
}

TEST(Units, AsToolsAndPeopleWriteThem) {
  for (const auto& [text, bytes] : std::vector<std::pair<std::string, double>>{{"94.1 Mbits/sec", 11762500},
                                                                               {"800 bits/sec", 100},
                                                                               {"80 Kbits/sec", 10000},
                                                                               {"1 Gbits/sec", 125e6},
                                                                               {"2 MBytes/sec", 2097152},
                                                                               {"2 KBytes/sec", 2048},
                                                                               {"10mbps", 1.25e6},
                                                                               {"10Mb/s", 1.25e6},
                                                                               {"10MBps", 1e7},
                                                                               {"10MiB/s", 10485760},
                                                                               {"10 MBIT/S", 1.25e6},
                                                                               {"10\u00a0Mbit/s", 1.25e6}})
    EXPECT_DOUBLE_EQ(value_or(parse_bandwidth_bytes_per_s(text), -1.0), bytes) << text;
  for (const auto& [text, milliseconds] : std::vector<std::pair<std::string, double>>{
           {"4 MS", 4}, {"5 sec", 5000}, {"250\u00b5s", 0.25}, {"250\u03bcs", 0.25}, {"1 Hour", 3.6e6}, {"0.0", 0}})
    EXPECT_DOUBLE_EQ(value_or(parse_duration(text), Millis(-1)).count(), milliseconds) << text;
  for (const auto& [text, bytes] :
       std::vector<std::pair<std::string, Bytes>>{{"512mb", 512000000}, {"2 gb", 2000000000}, {"1KB", 1000}, {"1mib", 1048576}})
    EXPECT_EQ(value_or(parse_bytes(text), Bytes{0}), bytes) << text;
  // Which of two meanings is meant is not guessed.
  for (const char* text : {"10mb/s", "10MBPS", "10M"}) EXPECT_FALSE(parse_bandwidth_bytes_per_s(text)) << text;
  for (const char* text : {"8Gb", "512M"}) EXPECT_FALSE(parse_bytes(text)) << text;
  EXPECT_NE(parse_bandwidth_bytes_per_s("10,5Mbit/s").error().message.find("decimal point"), std::string::npos);
}

}  // namespace
}  // namespace tideline
