#include "control/watch/sink_tasks.h"

#include <algorithm>
#include <iterator>
#include <ranges>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/site/yaml_lists.h"
#include "core/base/text.h"
#include "planning/fleet/sink_fit.h"
#include "runtime/sinks/sink_label.h"

namespace tideline::watch {
namespace {

std::multiset<std::string> idle_sinks_of(const fleet::Fleet& fleet) {
  std::multiset<std::string> notes;
  for (std::size_t i = 0; i < fleet.answers.size(); ++i) {
    const answers::SinkScope scope = fleet.sink_scopes.empty() ? answers::SinkScope() : fleet.sink_scopes[i];
    std::multiset<std::string> of_sink;
    bool is_served = false;
    for (const fleet::FleetTask& task : fleet.tasks) {
      if (!scope.covers(task.name)) continue;
      const std::string why = fleet::why_sink_is_idle(fleet, fleet.answers[i], task);
      if (why.empty())
        is_served = true;
      else
        of_sink.insert(fmt::format("the sink {} gets no results of {}, which {}", answers::sink_label(fleet.answers[i]),
                                   task.name, printable(why, 400)));
    }
    if (scope.is_only || !is_served) notes.merge(of_sink);
  }
  return notes;
}

}  // namespace

answers::SinkScope scope_of(const Keys& entry) {
  const auto read = [&]() -> Result<answers::SinkScope> {
    TIDELINE_TRY(const YamlNode root, parse_yaml(map_yaml(entry), ""));
    TIDELINE_TRY(YamlMap map, root.map());
    return answers::read_sink_scope(map);
  };
  // The fleet file has been loaded, so its entries are valid.
  const auto scope = read();
  return scope ? *scope : answers::SinkScope();
}

Keys without_scope(Keys entry) {
  entry.erase(answers::kOnlyTasksKey);
  entry.erase(answers::kExceptTasksKey);
  return entry;
}

std::string scope_words(const FleetText& text, const answers::SinkScope& scope) {
  if (scope.is_only) return fmt::format("only {}", fmt::join(scope.names, ", "));
  TaskNames covered, others;
  for (const Keys& task : text.entries("tasks")) {
    const std::string name = text_of(task, "name");
    (scope.covers(name) && !task.contains("events") && !task.contains("answers") ? covered : others).push_back(name);
  }
  if (!others.empty()) return fmt::format("all tasks except {}", fmt::join(others, ", "));
  return covered.empty() ? "all tasks" : fmt::format("all tasks ({})", fmt::join(covered, ", "));
}

std::vector<std::string> idle_sink_notes(const fleet::Fleet& before, const fleet::Fleet& after) {
  std::vector<std::string> notes;
  std::ranges::set_difference(idle_sinks_of(after), idle_sinks_of(before), std::back_inserter(notes));
  return notes;
}

Status set_scope(FleetText& text, std::size_t entry, const answers::SinkScope& scope) {
  const std::string list = text.sinks_key();
  if (scope == scope_of(text.entries(list).at(entry))) return {};
  if (scope.is_only && scope.names.empty()) return text.remove(list, entry);
  TaskNames names;
  for (const std::string& name : scope.names) names.push_back(site::yaml_string(name));
  TIDELINE_CHECK_OK(text.set(list, entry, {scope.is_only ? answers::kExceptTasksKey : answers::kOnlyTasksKey}, std::nullopt));
  return text.set(list, entry, {scope.is_only ? answers::kOnlyTasksKey : answers::kExceptTasksKey},
                  names.empty() ? std::nullopt : std::optional(fmt::format("[{}]", fmt::join(names, ", "))));
}

Status append_sink(FleetText& text, const std::string& yaml, const answers::SinkScope& scope) {
  TIDELINE_CHECK_OK(text.append(text.sinks_key(), fmt::format("  - {}\n", yaml)));
  return set_scope(text, text.entries(text.sinks_key()).size() - 1, scope);
}

Status set_covered(FleetText& text, std::size_t entry, const TaskNames& tasks, bool is_covered) {
  answers::SinkScope scope = scope_of(text.entries(text.sinks_key()).at(entry));
  for (const std::string& task : tasks) scope.set_covered(task, is_covered);
  return set_scope(text, entry, scope);
}

Result<bool> withdraw_sinks(FleetText& text, const std::set<std::size_t>& entries, const TaskNames& tasks) {
  const std::vector<Keys> before = text.entries(text.sinks_key());
  for (const std::size_t entry : std::views::reverse(entries))
    TIDELINE_CHECK_OK(tasks.empty() ? text.remove(text.sinks_key(), entry) : set_covered(text, entry, tasks, false));
  return text.entries(text.sinks_key()) != before;
}

Status remove_from_scopes(FleetText& text, const std::string& task) {
  const std::vector<Keys> entries = text.entries(text.sinks_key());
  for (std::size_t i = entries.size(); i-- > 0;)
    if (answers::SinkScope scope = scope_of(entries[i]); scope.names.erase(task) > 0)
      TIDELINE_CHECK_OK(set_scope(text, i, scope));
  return {};
}

}  // namespace tideline::watch
