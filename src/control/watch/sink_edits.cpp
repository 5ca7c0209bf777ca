#include "control/watch/sink_edits.h"

#include <algorithm>
#include <filesystem>
#include <set>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "runtime/sinks/destination.h"
#include "runtime/sinks/sink_label.h"

namespace tideline::watch {
namespace {

using answers::AnswerSink;

// Nothing for a `node_sink`.
std::optional<AnswerSink> sink_of(const Keys& entry) {
  const auto sink = answers::parse_answer_sink(map_yaml(without_scope(entry)));
  return sink ? std::optional(*sink) : std::nullopt;
}

// Without its login. `folder`: for relative paths.
std::string destination_key(AnswerSink sink, const std::string& folder) {
  std::error_code ignored;
  answers::resolve_paths(sink, std::filesystem::absolute(folder, ignored).string());
  std::string where = sink.target;
  if (sink.kind == AnswerSink::Kind::kPost) where = place_of(sink.target);
  if ((sink.kind == AnswerSink::Kind::kFile || sink.kind == AnswerSink::Kind::kPictures) && where != "-")
    where = std::filesystem::weakly_canonical(where, ignored).string();
  return fmt::format("{} {} {}", answers::kind_name(sink.kind), where, sink.topic);
}

// The query of an ntfy address has only options, such as the priority.
bool is_same_destination(const AnswerSink& one, const AnswerSink& other, const std::string& folder) {
  const auto key = [&](const AnswerSink& sink) {
    const std::string whole = destination_key(sink, folder);
    return one.format == AnswerSink::Format::kNtfy && other.format == one.format
               ? whole.substr(0, std::min(whole.find('?'), whole.rfind(' ')))
               : whole;
  };
  return key(one) == key(other);
}

bool is_home_assistant(const Keys& entry) { return value_of(entry, "home_assistant") == "true"; }

bool share_broker(const Keys& one, const Keys& other) {
  return std::ranges::all_of(std::initializer_list<const char*>{"mqtt", "user", "password_file"},
                             [&](const char* key) { return value_of(one, key) == value_of(other, key); });
}

// The entry that has the changes, where that of Home Assistant has the visits.
std::optional<std::size_t> changes_entry(const std::vector<Keys>& entries, const Keys& home_assistant) {
  for (std::size_t i = 0; i < entries.size(); ++i)
    if (const Keys& entry = entries[i]; share_broker(entry, home_assistant) && !is_home_assistant(entry) &&
                                        value_of(entry, "topic") == value_of(home_assistant, "topic") &&
                                        value_of(entry, "changes") == "true")
      return i;
  return std::nullopt;
}

bool is_remote(const AnswerSink& sink) { return sink.kind == AnswerSink::Kind::kMqtt || sink.kind == AnswerSink::Kind::kPost; }

// An entry with the destination of a given sink.
struct SinkMatch {
  std::size_t index = 0;
  Keys keys = {};  // without its scope
  answers::SinkScope scope = {};
  bool has_all_keys = false;   // and perhaps more that the user has written
  bool selects_alike = false;  // so the given sink means this entry
};

// A key that was typed with its default, such as `picture: false`, has an empty value, and is removed from an entry.
Keys given_keys(const Site& site, std::size_t sink) {
  Keys given = keys_of(sink_yaml(site.sinks[sink]));
  for (const auto& [position, key] : site.typed_sink_keys)
    if (position == sink) given.try_emplace(key);
  if (asks_for_every_result(site, sink)) given["changes"] = "false";
  return given;
}

std::vector<SinkMatch> matches_of(const FleetText& text, const std::string& folder, const AnswerSink& sink, const Keys& given) {
  const std::vector<Keys> entries = text.entries(text.sinks_key());
  const std::string kind = answers::kind_name(sink.kind);
  std::vector<SinkMatch> matches;
  for (std::size_t i = 0; i < entries.size(); ++i) {
    const std::optional<AnswerSink> present = sink_of(entries[i]);
    if (!present || !is_same_destination(*present, sink, folder)) continue;
    const auto has_key = [&](const auto& key) {
      // Of a webhook, only the login and the options of ntfy can differ.
      if (key.first == kind && sink.kind == AnswerSink::Kind::kPost) {
        const auto was = answers::connection_address(*present), is = answers::connection_address(sink);
        return was && is && *was == *is;
      }
      return key.first == kind || key.first == "topic" || value_of(entries[i], key.first) == key.second;
    };
    const answers::AnswerFilter &was = present->filter, &is = sink.filter;
    const bool selects_alike =
        was.classes == is.classes && was.zones == is.zones && was.visits == is.visits &&
        (was.hours == is.hours || is.hours.empty() || destination_key(*present, folder) == destination_key(sink, folder));
    matches.push_back({i, without_scope(entries[i]), scope_of(entries[i]), std::ranges::all_of(given, has_key), selects_alike});
  }
  return matches;
}

Status set_sink_keys(FleetText& text, std::size_t entry, const Keys& keys) {
  for (const auto& [key, value] : keys)
    TIDELINE_CHECK_OK(text.set(text.sinks_key(), entry, {key}, value.empty() ? std::nullopt : std::optional(value)));
  return {};
}

// Both return the entry that stands for the sink.
Result<std::size_t> put_site_sink(FleetText& text, const AnswerSink& sink, const Keys& given, std::vector<SinkMatch> matches) {
  std::erase_if(matches, [](const SinkMatch& each) { return !each.selects_alike && (!each.has_all_keys || each.scope.is_only); });
  if (matches.empty()) {
    TIDELINE_CHECK_OK(append_sink(text, sink_yaml(sink), {}));
    return text.entries(text.sinks_key()).size() - 1;
  }
  const SinkMatch& best = *std::ranges::min_element(
      matches, {}, [](const SinkMatch& each) { return std::pair(each.scope.is_only, !each.has_all_keys); });
  for (const SinkMatch& each : matches)
    if (!each.has_all_keys && (&each == &best || each.scope != best.scope))
      TIDELINE_CHECK_OK(set_sink_keys(text, each.index, given));
  if (!best.scope.is_only) return best.index;
  // Keys that were meant for single tasks, such as `picture`, must not spread to the others.
  const bool stays = std::ranges::any_of(best.keys, [&](const auto& key) { return !given.contains(key.first); });
  // Tasks with their own form of this sink must not get it twice.
  answers::SinkScope rest;
  for (const SinkMatch& other : matches)
    if (stays || &other != &best) rest.names.insert(other.scope.names.begin(), other.scope.names.end());
  TIDELINE_CHECK_OK(stays ? append_sink(text, sink_yaml(sink), rest) : set_scope(text, best.index, rest));
  return stays ? text.entries(text.sinks_key()).size() - 1 : best.index;
}

Result<std::size_t> put_task_sink(FleetText& text, const AnswerSink& sink, const Keys& given,
                                  const std::vector<SinkMatch>& matches, const std::string& task) {
  for (const SinkMatch& each : matches)
    if (each.scope.covers(task) && each.has_all_keys && (each.selects_alike || each.scope.is_only)) return each.index;
  const answers::SinkScope alone{.is_only = true, .names = {task}};
  Keys kept;  // of the entry that the task leaves
  const auto own =
      std::ranges::find_if(matches, [&](const SinkMatch& each) { return each.scope.covers(task) && each.selects_alike; });
  if (own != matches.end() && own->scope == alone) {
    TIDELINE_CHECK_OK(set_sink_keys(text, own->index, given));
    return own->index;
  }
  const auto other_keys = [&](Keys keys) {
    std::erase_if(keys, [&](const auto& key) { return given.contains(key.first); });
    return keys;
  };
  if (own != matches.end()) {
    kept = other_keys(own->keys);
    TIDELINE_CHECK_OK(set_covered(text, own->index, {task}, false));
  }
  for (const SinkMatch& each : matches)
    if (each.has_all_keys && other_keys(each.keys) == kept) {
      TIDELINE_CHECK_OK(set_covered(text, each.index, {task}, true));
      return each.index;
    }
  const std::size_t added = text.entries(text.sinks_key()).size();
  TIDELINE_CHECK_OK(append_sink(text, sink_yaml(sink), alone));
  TIDELINE_CHECK_OK(set_sink_keys(text, added, kept));
  return added;
}

// `claimed`: the entries that other sinks of the command line stand for.
Status put_sink(FleetText& text, const std::string& folder, const AnswerSink& sink, const Keys& given, const TaskNames& tasks,
                std::set<std::size_t>& claimed) {
  std::set<std::size_t> own;
  for (const std::string& task : tasks.empty() ? TaskNames{""} : tasks) {
    std::vector<SinkMatch> matches = matches_of(text, folder, sink, given);
    std::erase_if(matches, [&](const SinkMatch& each) { return claimed.contains(each.index); });
    TIDELINE_TRY(const std::size_t entry,
                 task.empty() ? put_site_sink(text, sink, given, matches) : put_task_sink(text, sink, given, matches, task));
    own.insert(entry);
  }
  claimed.merge(own);
  return {};
}

// All entries of the sink's destination, since an older one keeps sending.
std::string coverage_of(const FleetText& text, const std::string& folder, const AnswerSink& sink) {
  std::vector<std::string> parts;
  for (const SinkMatch& each : matches_of(text, folder, sink, {})) {
    const std::vector<std::string> filter = answers::filter_keys(sink_of(each.keys).value_or(sink).filter);
    parts.push_back(scope_words(text, each.scope) + (filter.empty() ? "" : fmt::format(" with {{{}}}", fmt::join(filter, ", "))));
  }
  return parts.empty() ? "" : printable(fmt::format("; it covers {}", fmt::join(parts, ", and in another entry ")), 2000);
}

// An entry of Home Assistant, and the one with its changes.
std::set<std::size_t> with_changes_entry(const std::vector<Keys>& entries, std::size_t entry) {
  const auto changes = changes_entry(entries, entries[entry]);
  if (changes && scope_of(entries[*changes]) == scope_of(entries[entry])) return {entry, *changes};
  return {entry};
}

bool serves_others(const FleetText& text, const Keys& entry, const TaskNames& tasks) {
  return std::ranges::any_of(text.entries("tasks"), [&](const Keys& task) {
    const std::string name = text_of(task, "name");
    return std::ranges::count(tasks, name) == 0 && scope_of(entry).covers(name);
  });
}

Status set_broker(FleetText& text, std::size_t entry, const Keys& given) {
  for (const char* key : {"mqtt", "user", "password_file"})
    TIDELINE_CHECK_OK(
        text.set(text.sinks_key(), entry, {key}, given.contains(key) ? std::optional(given.at(key)) : std::nullopt));
  return {};
}

// Gives the tasks the entry `previous` with the broker of `given`. They get a copy if other tasks would change their broker too.
Status assign_broker(FleetText& text, std::size_t previous, const Keys& given, const TaskNames& tasks,
                     const std::set<std::size_t>& claimed) {
  const std::vector<Keys> entries = text.entries(text.sinks_key());
  const bool is_same = value_of(entries[previous], "mqtt") == value_of(given, "mqtt"), has_login = given.contains("user");
  std::vector<std::size_t> sharing;
  for (std::size_t i = 0; i < entries.size(); ++i)
    if (!claimed.contains(i) && share_broker(entries[i], entries[previous])) sharing.push_back(i);
  const bool needs_copy = !is_same && !tasks.empty() &&
                          std::ranges::any_of(sharing, [&](std::size_t i) { return serves_others(text, entries[i], tasks); });
  // A new address or login must not publish further cameras.
  const bool widens = tasks.empty() && scope_of(entries[previous]).is_only && is_same && !has_login;
  for (const std::size_t i : with_changes_entry(entries, previous)) {
    if (needs_copy) {
      TIDELINE_CHECK_OK(append_sink(text, map_yaml(without_scope(entries[i])), {true, {tasks.begin(), tasks.end()}}));
      TIDELINE_CHECK_OK(set_broker(text, text.entries(text.sinks_key()).size() - 1, given));
    } else {
      TIDELINE_CHECK_OK(widens ? set_scope(text, i, {}) : set_covered(text, i, tasks, true));
    }
  }
  // The same broker keeps its login.
  if (needs_copy || (is_same && !has_login)) return {};
  for (const std::size_t i : sharing) TIDELINE_CHECK_OK(set_broker(text, i, given));
  return {};
}

Status put_home_assistant(FleetText& text, const AnswerSink& sink, const TaskNames& tasks, const std::set<std::size_t>& claimed) {
  const std::vector<Keys> entries = text.entries(text.sinks_key());
  const Keys given = keys_of(sink_yaml(sink));
  std::vector<std::size_t> stored;
  for (std::size_t i = 0; i < entries.size(); ++i)
    if (is_home_assistant(entries[i]) && !claimed.contains(i)) stored.push_back(i);
  if (stored.empty()) return append_sink(text, sink_yaml(sink), {!tasks.empty(), {tasks.begin(), tasks.end()}});
  const auto has_broker = [&](const Keys& entry) { return value_of(entry, "mqtt") == value_of(given, "mqtt"); };
  const std::size_t previous = *std::ranges::max_element(stored, {}, [&](std::size_t i) {
    return std::pair(has_broker(entries[i]), !tasks.empty() && scope_of(entries[i]).covers(tasks.front()));
  });
  const auto has_other_tasks = [&](std::size_t i) { return scope_of(entries[i]) != scope_of(entries[previous]); };
  if (tasks.empty() && !has_broker(entries[previous]) && std::ranges::any_of(stored, has_other_tasks))
    return Error{ErrorCode::kInvalidArgument, "--home-assistant: the tasks have different brokers; name those that should move"};
  TIDELINE_CHECK_OK(assign_broker(text, previous, given, tasks, claimed));
  // The tasks that are new to this broker leave their former one.
  TaskNames moved = tasks;
  if (has_broker(entries[previous]))
    std::erase_if(moved, [&](const std::string& task) { return scope_of(entries[previous]).covers(task); });
  const std::vector<Keys> after = text.entries(text.sinks_key());
  std::set<std::size_t> former;
  for (const std::size_t i : stored)
    if (!has_broker(after[i])) former.merge(with_changes_entry(after, i));
  if (!moved.empty()) TIDELINE_CHECK_OK(withdraw_sinks(text, former, moved));
  return {};
}

// Without the address, which may hold a secret, and with what tells it from other sinks of its host.
std::string removed_sink_words(const FleetText& text, const std::vector<Keys>& entries, const AnswerSink& sink,
                               const answers::SinkScope& scope) {
  const auto is_namesake = [&](const Keys& entry) {
    const std::optional<AnswerSink> other = sink_of(entry);
    return other && answers::sink_name(*other) == answers::sink_name(sink);
  };
  if (std::ranges::count_if(entries, is_namesake) == 1) return answers::sink_name(sink);
  return fmt::format("{} of {}", answers::sink_label(sink), scope_words(text, scope));
}

}  // namespace

Status put_sinks(FleetText& text, const std::string& folder, const Site& site, const TaskNames& tasks,
                 std::vector<std::string>& notes) {
  std::set<std::size_t> claimed;
  for (std::size_t i = 0; i < site.sinks.size(); ++i) {
    const AnswerSink& sink = site.sinks[i];
    const std::vector<Keys> before = text.entries(text.sinks_key());
    const std::set<std::size_t> others = claimed;
    TIDELINE_CHECK_OK(site.has_home_assistant && &sink == &site.sinks.back()
                          ? put_home_assistant(text, sink, tasks, claimed)
                          : put_sink(text, folder, sink, given_keys(site, i), tasks, claimed));
    for (const std::size_t entry : claimed)
      if (!others.contains(entry) && asks_for_every_result(site, i))
        TIDELINE_CHECK_OK(text.set(text.sinks_key(), entry, {"changes"}, "false"));
    const std::vector<Keys> after = text.entries(text.sinks_key());
    const char* const change = after.size() > before.size() ? "added" : "changed";
    if (after != before || !tasks.empty())
      notes.push_back(fmt::format("{} the sink {}{}", after == before ? "kept" : change, answers::sink_label(sink),
                                  coverage_of(text, folder, sink)));
  }
  return {};
}

Result<bool> remove_sinks(FleetText& text, const std::string& folder, const std::string& word, const TaskNames& tasks,
                          std::vector<std::string>& notes) {
  const auto named = site_of({}, {word});
  const std::vector<Keys> entries = text.entries(text.sinks_key());
  std::set<std::size_t> indices;
  for (std::size_t i = 0; i < entries.size(); ++i) {
    const std::optional<AnswerSink> sink = sink_of(entries[i]);
    const auto is_named = [&](AnswerSink other) {
      // Its address has not been stored, so a variable would have no value.
      if (const auto plain = answers::parse_answer_sink(word); plain && other.kind == AnswerSink::Kind::kPost) other = *plain;
      return destination_key(other, folder) == destination_key(*sink, folder);
    };
    if (word.empty() || (sink && (answers::sink_name(*sink) == word || answers::sink_label(*sink) == word ||
                                  sink->target == word || (named && std::ranges::any_of(named->sinks, is_named)))))
      indices.insert(i);
  }
  TIDELINE_TRY(const bool has_changed, withdraw_sinks(text, indices, tasks));
  for (const std::size_t index : indices) {
    const std::optional<AnswerSink> sink = sink_of(entries[index]);
    const auto was_covered = [&](const std::string& task) { return scope_of(entries[index]).covers(task); };
    if (sink && (tasks.empty() || std::ranges::any_of(tasks, was_covered)))
      notes.push_back(fmt::format("removed the sink {}{}{}{}", removed_sink_words(text, entries, *sink, scope_of(entries[index])),
                                  tasks.empty() ? "" : " from ", fmt::join(tasks, ", "), coverage_of(text, folder, *sink)));
  }
  return has_changed;
}

Result<bool> remove_home_assistant(FleetText& text, bool has_changes, const TaskNames& tasks) {
  const std::vector<Keys> entries = text.entries(text.sinks_key());
  std::set<std::size_t> indices;
  for (std::size_t i = 0; i < entries.size(); ++i) {
    if (!is_home_assistant(entries[i])) continue;
    indices.insert(i);
    if (const auto changes = changes_entry(entries, entries[i]); changes && has_changes) indices.insert(*changes);
  }
  return withdraw_sinks(text, indices, tasks);
}

Status send_only_changes(FleetText& text, std::vector<std::string>& notes) {
  const std::vector<Keys> entries = text.entries(text.sinks_key());
  for (std::size_t i = 0; i < entries.size(); ++i) {
    const std::optional<AnswerSink> sink = sink_of(entries[i]);
    if (!sink || !is_remote(*sink) || sink->wants_visits() || entries[i].contains("changes")) continue;
    // Home Assistant's topic has its own rule, and changes_entry() would take this entry for a part of it.
    const auto has_its_topic = [&](const Keys& other) {
      return is_home_assistant(other) && share_broker(other, entries[i]) &&
             value_of(other, "topic") == value_of(entries[i], "topic");
    };
    if (std::ranges::any_of(entries, has_its_topic)) continue;
    TIDELINE_CHECK_OK(text.set(text.sinks_key(), i, {"changes"}, "true"));
    notes.push_back(
        fmt::format("the sink {} gets only changes; give it `changes: false` for every result", answers::sink_name(*sink)));
  }
  return {};
}

bool has_remote_changes(const FleetText& text) {
  return std::ranges::any_of(text.entries(text.sinks_key()), [](const Keys& entry) {
    const std::optional<AnswerSink> sink = sink_of(entry);
    return sink && is_remote(*sink) && sink->filter.changes;
  });
}

bool asks_for_every_result(const Site& site, std::size_t sink) {
  const auto [first, last] = site.typed_sink_keys.equal_range(sink);
  return is_remote(site.sinks[sink]) && !site.sinks[sink].filter.changes &&
         std::any_of(first, last, [](const auto& typed) { return typed.second == "changes"; });
}

bool has_home_assistant(const FleetText& text) { return std::ranges::any_of(text.entries(text.sinks_key()), is_home_assistant); }

Status set_home_assistant_events(FleetText& text, const HomeAssistantEvents& before, const HomeAssistantEvents& after) {
  const std::string list = text.sinks_key();
  const std::vector<Keys> entries = text.entries(list);
  std::set<std::size_t> unused;
  for (std::size_t i = 0; i < entries.size(); ++i) {
    if (!is_home_assistant(entries[i])) continue;
    const auto follow = [&](const char* key, bool was, bool is) {
      return was == is ? Status() : text.set(list, i, {key}, is ? std::optional<std::string>("true") : std::nullopt);
    };
    // An entry has either of these two.
    TIDELINE_CHECK_OK(follow("changes", (before.changes && !before.visits) || (after.visits && !before.visits),
                             after.changes && !after.visits));
    TIDELINE_CHECK_OK(follow("visits", before.visits, after.visits));
    TIDELINE_CHECK_OK(follow("picture", before.picture, after.picture));
    const std::optional<std::size_t> present = changes_entry(entries, entries[i]);
    if (present && before.visits && !after.visits) unused.insert(*present);
    if (present || before.visits || !after.visits) continue;
    std::optional<AnswerSink> changes = sink_of(entries[i]);
    if (!changes) continue;
    changes->home_assistant = changes->picture = changes->filter.visits = false;
    changes->filter.changes = true;
    TIDELINE_CHECK_OK(append_sink(text, sink_yaml(*changes), scope_of(entries[i])));
  }
  TIDELINE_CHECK_OK(withdraw_sinks(text, unused, {}));
  return {};
}

}  // namespace tideline::watch
