// The tables of docs/reference/commands.md and the keys of the fleet schema follow from the tables of options and rules.
// With TIDELINE_UPDATE=1 both are written instead of compared.
#include <algorithm>
#include <array>
#include <cstdlib>
#include <regex>
#include <set>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "core/base/yaml.h"
#include "core/platform/files.h"
#include "planning/task/options.h"
#include "planning/task/rules.h"

namespace tideline {
namespace {

std::string source_path(const std::string& name) {
  const char* const root = std::getenv("TIDELINE_SOURCE_DIR");
  return fmt::format("{}/{}", root != nullptr ? root : ".", name);
}

void expect_file(const std::string& path, const std::string& wanted) {
  if (std::getenv("TIDELINE_UPDATE") != nullptr)
    ASSERT_TRUE(write_file_atomic(path, wanted));
  else
    EXPECT_EQ(read_file(path, 1 << 20).value(), wanted) << "run task_test with TIDELINE_UPDATE=1, then tools/crds.py";
}

// The table's parser checks the value. An entry that exists is kept, so it may be made stricter for editors.
std::string schema_entry(const std::string& key, EntryPoint part) {
  const TaskOption* option = find_option(key, part);
  if (option == nullptr) option = find_option("then_" + key, part);
  const char* const type = option->form == OptionForm::kSwitch ? R"("boolean")"
                           : option->form == OptionForm::kList ? R"(["string", "number", "array"])"
                                                               : R"(["string", "number"])";
  return fmt::format(R"("{}": {{"description": {}, "type": {}}},)", key, nlohmann::json(respelled(option->help, kAtFleet)).dump(),
                     type);
}

std::string options_table() {
  std::string table = "| Option | `run` | `serve` | `detector` | C++, Python | `watch` | Fleet | Needs | With `--private` |\n";
  table += "|---|---|---|---|---|---|---|---|---|\n";
  for (const TaskOption& option : task_options()) {
    if (option.read == nullptr) continue;
    table += fmt::format("| `{}`{} |", option.flag, option.other_flag.empty() ? "" : fmt::format(", `{}`", option.other_flag));
    for (const unsigned entry :
         std::initializer_list<unsigned>{kAtRun, kAtServe, kAtDetector, kAtLibrary, kAtWatch, kAtFleet | kAtThen})
      table += (option.where & entry) != 0 ? " yes |" : " |";
    table += fmt::format(" {} |{} |\n", feature_name(option.needs), option.is_private_safe ? " yes" : "");
  }
  return table;
}

std::string rules_table() {
  std::string table = "| Feature | Cannot be used with | Reason |\n|---|---|---|\n";
  for (const TaskRule& rule : task_rules()) {
    std::vector<std::string_view> others;
    for (const Feature other : rule.excludes) others.push_back(feature_name(other));
    table += fmt::format("| {}", feature_name(rule.subject));
    if (rule.effect == OnConflict::kGateOff) table += " (gate)";
    if (rule.only_in != Feature::kNone) table += fmt::format(", in {}", feature_name(rule.only_in));
    if (rule.unless != Feature::kNone) table += fmt::format(", without {}", feature_name(rule.unless));
    table += fmt::format(" | {} | {} |\n", fmt::join(others, "; "), rule.reason);
  }
  return table;
}

constexpr std::array<std::pair<unsigned, std::string_view>, 5> kEntryNames{{{kAtServe, "`serve`"},
                                                                            {kAtDetector, "`detector`"},
                                                                            {kAtLibrary, "C++, Python"},
                                                                            {kAtWatch, "`watch`"},
                                                                            {kAtFleet, "Fleet"}}};

std::string absent_table() {
  std::string table = "| Absent options | From | Reason |\n|---|---|---|\n";
  for (const AbsentOptions& row : absent_options()) {
    std::vector<std::string_view> entries;
    for (const auto& [entry, name] : kEntryNames)
      if ((row.where & entry) != 0) entries.push_back(name);
    table += fmt::format("| {} | {} | {} |\n", fmt::join(row.flags, "; "), fmt::join(entries, "; "), row.reason);
  }
  return table;
}

TEST(SupportPage, EveryAbsentOptionHasAReason) {
  const std::set<std::pair<std::string_view, unsigned>> own{
      {"--rate", kAtWatch}, {"--tolerance", kAtWatch}, {"--timeout", kAtDetector}};
  for (const TaskOption& option : task_options())
    for (const auto& [entry, name] : kEntryNames) {
      const bool is_present = find_option(option.flag, entry == kAtFleet ? kAtFleet | kAtThen : entry) != nullptr ||
                              own.contains({option.flag, entry});
      EXPECT_TRUE(option.read == nullptr || is_present || !why_absent(option.flag, entry).empty())
          << option.flag << " in " << name;
    }
}

TEST(SupportPage, HasTheTablesOfOptionsAndRules) {
  const std::string path = source_path("docs/reference/commands.md");
  std::string wanted = read_file(path, 1 << 20).value();
  for (const auto& [head, table] :
       {std::pair{"| Option |", options_table()}, {"| Absent options |", absent_table()}, {"| Feature |", rules_table()}}) {
    const std::size_t begin = wanted.find(head);
    ASSERT_NE(begin, std::string::npos) << head;
    wanted.replace(begin, wanted.find("\n\n", begin) + 1 - begin, std::regex_replace(table, std::regex(" (--[a-z-]+)"), " `$1`"));
  }
  expect_file(path, wanted);
}

TEST(SupportPage, TheFleetSchemaHasTheKeysOfTheTable) {
  const std::string path = source_path("docs/formats/fleet.schema.json");
  std::string text = read_file(path, 1 << 20).value();
  const nlohmann::json task = nlohmann::json::parse(text).at("properties").at("tasks").at("items").at("properties");
  std::size_t at = 0;
  for (const auto& [part, properties] : {std::pair{kAtFleet, task}, {kAtThen, task.at("then").at("properties")}}) {
    const std::vector<std::string> keys = task_keys(part), allowed = task_keys(part | kAtResource);
    for (const auto& entry : properties.items())
      EXPECT_TRUE(entry.key() == "answers" || std::ranges::count(keys, entry.key()) == 1) << entry.key();
    at = text.find(R"("x-not-in-resources")", at + 1);
    ASSERT_NE(at, std::string::npos);
    const std::string indent(at - text.rfind('\n', at) + 1, ' ');
    std::vector<std::string> hidden;
    for (const std::string& key : keys) {
      if (std::ranges::count(allowed, key) == 0) hidden.push_back(nlohmann::json(key).dump());
      if (!properties.contains(key))
        text.insert(text.find("{\n", at) + 2, fmt::format("{}{}\n", indent, schema_entry(key, part)));
    }
    text.replace(at, text.find('\n', at) - at, fmt::format(R"("x-not-in-resources": [{}],)", fmt::join(hidden, ", ")));
  }
  expect_file(path, text);
}

TEST(SupportPage, TheKubernetesResourceHasTheKeysThatTheTableAllows) {
  YamlNode node = parse_yaml(read_file(source_path("deploy/helm/tideline/crds/task.yaml"), 1 << 20).value(), "task.yaml").value();
  const auto descend = [&](std::initializer_list<const char*> path) {
    for (const char* key : path) node = node.map().value().required(key);
  };
  descend({"spec", "versions"});
  node = node.list().value().front();
  descend({"schema", "openAPIV3Schema", "properties"});
  for (const auto& [part, name] : {std::pair{kAtFleet, "spec"}, {kAtThen, "then"}}) {
    descend({name, "properties"});
    std::set<std::string> keys;
    for (const YamlMap map = node.map().value(); const auto& [key, value] : map.entries())
      if (key != "fleet" && key != "answers") keys.insert(key);
    // It is declared so that the API server keeps it for the operator to refuse.
    if (part == kAtFleet) keys.erase("classes");
    const std::vector<std::string> wanted = task_keys(part | kAtResource);
    EXPECT_EQ(keys, std::set(wanted.begin(), wanted.end()));
  }
}

}  // namespace
}  // namespace tideline
