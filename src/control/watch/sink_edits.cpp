#include "control/watch/sink_edits.h"

#include <algorithm>
#include <filesystem>
#include <ranges>
#include <set>

#include <fmt/format.h>

#include "runtime/sinks/destination.h"

namespace tideline::watch {
namespace {

using answers::AnswerSink;

// Nothing for a `node_sink`.
std::optional<AnswerSink> sink_of(const Keys& entry) {
  const auto sink = answers::parse_answer_sink(map_yaml(entry));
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

// `claimed`: the entries that other sinks of the command line stand for.
Status put_sink(FleetText& text, const std::string& folder, const AnswerSink& sink, std::set<std::size_t>& claimed) {
  const std::string list = text.sinks_key();
  const std::vector<Keys> entries = text.entries(list);
  const Keys given = keys_of(sink_yaml(sink));
  const std::string kind = answers::kind_name(sink.kind);
  std::optional<std::size_t> match;
  for (std::size_t i = 0; i < entries.size(); ++i) {
    const std::optional<AnswerSink> present = sink_of(entries[i]);
    if (claimed.contains(i) || !present || !is_same_destination(*present, sink, folder)) continue;
    const auto has_key = [&](const auto& key) {
      // Of a webhook, only the login and the options of ntfy can differ.
      if (key.first == kind && sink.kind == AnswerSink::Kind::kPost) {
        const auto was = answers::connection_address(*present), is = answers::connection_address(sink);
        return was && is && *was == *is;
      }
      return key.first == kind || key.first == "topic" || value_of(entries[i], key.first) == key.second;
    };
    // It has this already, and perhaps more that the user has written.
    if (std::ranges::all_of(given, has_key)) {
      claimed.insert(i);
      return {};
    }
    const answers::AnswerFilter &was = present->filter, &is = sink.filter;
    if (!match && was.classes == is.classes && was.zones == is.zones && was.visits == is.visits &&
        (was.hours == is.hours || is.hours.empty() || destination_key(*present, folder) == destination_key(sink, folder)))
      match = i;
  }
  claimed.insert(match.value_or(entries.size()));
  if (!match) return text.append(list, fmt::format("  - {}\n", sink_yaml(sink)));
  for (const auto& [key, value] : given) TIDELINE_CHECK_OK(text.set(list, *match, {key}, value));
  return {};
}

Status put_home_assistant(FleetText& text, const AnswerSink& sink, const std::set<std::size_t>& claimed) {
  const std::string list = text.sinks_key();
  const std::vector<Keys> entries = text.entries(list);
  const Keys given = keys_of(sink_yaml(sink));
  const Keys* previous = nullptr;
  for (std::size_t i = 0; i < entries.size(); ++i)
    if (is_home_assistant(entries[i]) && !claimed.contains(i) &&
        (previous == nullptr || value_of(entries[i], "mqtt") == value_of(given, "mqtt")))
      previous = &entries[i];
  if (previous == nullptr) return text.append(list, fmt::format("  - {}\n", sink_yaml(sink)));
  // The same broker keeps its login.
  if (sink.user.empty() && value_of(*previous, "mqtt") == value_of(given, "mqtt")) return {};
  for (std::size_t i = 0; i < entries.size(); ++i) {
    if (claimed.contains(i) || !share_broker(entries[i], *previous)) continue;
    for (const char* key : {"mqtt", "user", "password_file"})
      TIDELINE_CHECK_OK(text.set(list, i, {key}, given.contains(key) ? std::optional(given.at(key)) : std::nullopt));
  }
  return {};
}

Result<bool> remove_sink_entries(FleetText& text, const std::set<std::size_t>& indices) {
  for (const std::size_t index : std::views::reverse(indices)) TIDELINE_CHECK_OK(text.remove(text.sinks_key(), index));
  return !indices.empty();
}

}  // namespace

Status put_sinks(FleetText& text, const std::string& folder, const Site& site, std::vector<std::string>& notes) {
  std::set<std::size_t> claimed;
  for (const AnswerSink& sink : site.sinks) {
    const std::vector<Keys> before = text.entries(text.sinks_key());
    TIDELINE_CHECK_OK(site.has_home_assistant && &sink == &site.sinks.back() ? put_home_assistant(text, sink, claimed)
                                                                             : put_sink(text, folder, sink, claimed));
    if (const std::vector<Keys> after = text.entries(text.sinks_key()); after != before)
      notes.push_back(
          fmt::format("{} the sink {}", after.size() > before.size() ? "added" : "changed", answers::sink_name(sink)));
  }
  return {};
}

Result<bool> remove_sinks(FleetText& text, const std::string& folder, const std::string& word) {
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
    if (word.empty() || (sink && (answers::sink_name(*sink) == word || sink->target == word ||
                                  (named && std::ranges::any_of(named->sinks, is_named)))))
      indices.insert(i);
  }
  return remove_sink_entries(text, indices);
}

Result<bool> remove_home_assistant(FleetText& text, bool has_changes) {
  const std::vector<Keys> entries = text.entries(text.sinks_key());
  std::set<std::size_t> indices;
  for (std::size_t i = 0; i < entries.size(); ++i) {
    if (!is_home_assistant(entries[i])) continue;
    indices.insert(i);
    if (const auto changes = changes_entry(entries, entries[i]); changes && has_changes) indices.insert(*changes);
  }
  return remove_sink_entries(text, indices);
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
    TIDELINE_CHECK_OK(text.append(list, fmt::format("  - {}\n", sink_yaml(*changes))));
  }
  TIDELINE_CHECK_OK(remove_sink_entries(text, unused));
  return {};
}

}  // namespace tideline::watch
