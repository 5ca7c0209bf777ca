#include "runtime/sinks/spool_migration.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <optional>
#include <regex>
#include <set>
#include <tuple>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/sqlite/database.h"
#include "runtime/sinks/destination.h"
#include "runtime/sinks/spool.h"

namespace tideline::answers {
namespace {

// A spool that no sink owns by name.
struct StraySpool {
  std::string path;
  std::size_t position = 0;  // from 1; 0: not named by position
  std::string key;           // empty: not named by destination
  bool is_unassigned = false;
  std::optional<Spool> spool;
  std::vector<SpooledEvent> events;
  std::vector<std::set<std::string>> candidates;  // for each event, the spools of the sinks that it may be meant for
};

class Migrator {
 public:
  Migrator(const std::string& store, const std::vector<AnswerSink>& sinks, const std::vector<Route>& routes, bool is_same_config)
      : store_(store), sinks_(sinks), has_routes_(!routes.empty()), is_same_config_(is_same_config) {
    const std::vector<std::string> names = distinct_sink_names(sinks, store);
    for (const AnswerSink& sink : sinks) {
      const Destination destination = destination_of(sink, store);
      keys_.push_back(destination.key);
      paths_.push_back(spool_path(store, destination));
      names_.emplace(paths_.back(), names[paths_.size() - 1]);
    }
    for (const Route& route : routes) sinks_of_task_[route.task].insert(route.sink);
  }

  SpoolMigration run() {
    std::vector<StraySpool> strays = find_strays();
    std::erase_if(strays, [this](StraySpool& stray) { return !load(stray); });
    // Two files with events of one task were written for two sinks. If one sink is left, nobody knows which file was its own.
    for (const StraySpool& stray : strays)
      for (std::size_t i = 0; i < stray.events.size() && stray.position > 0 && !is_same_config_; ++i)
        for (const std::string& target : stray.candidates[i])
          claims_[{target, stray.events[i].event.task}].insert(stray.position);
    for (StraySpool& stray : strays) migrate(stray);
    return std::move(result_);
  }

 private:
  std::vector<StraySpool> find_strays() const {
    const std::filesystem::path store(store_);
    const std::string prefix = store.filename().string() + "-";
    const auto names = list_files(store.has_parent_path() ? store.parent_path().string() : ".");
    if (!names) return {};
    const std::regex pattern("([1-9][0-9]{0,3})|([0-9a-f]{12})-[0-9a-f]{8}|[0-9]{1,4}(?:-unassigned)+");
    std::vector<StraySpool> strays;
    for (const std::string& name : *names) {
      if (!name.starts_with(prefix)) continue;
      const std::string suffix = name.substr(prefix.size());
      const std::string path = store_ + "-" + suffix;
      std::smatch parts;
      if (!std::regex_match(suffix, parts, pattern) || names_.contains(path)) continue;
      strays.push_back({.path = path,
                        .position = parts[1].matched ? std::stoul(parts[1]) : 0,
                        .key = parts[2],
                        .is_unassigned = !parts[1].matched && !parts[2].matched});
    }
    return strays;
  }

  bool load(StraySpool& stray) {
    Result<Spool> spool = Spool::open(stray.path, "");
    if (!spool) {
      if (spool.error().code == ErrorCode::kCorrupt) {
        set_aside(stray, 1, spool.error().message + "; its unknown number of events is counted as one");
      } else if (spool.error().code != ErrorCode::kOverloaded) {
        report_orphan(stray, 0, spool.error().message);
      }
      return false;
    }
    stray.spool = std::move(*spool);
    stray.events = stray.spool->salvage(0);
    for (const SpooledEvent& event : stray.events) stray.candidates.push_back(candidates(stray, event));
    return true;
  }

  bool gets_task(std::size_t sink, const std::string& task, bool allows_default) const {
    if (!has_routes_) return true;
    auto found = sinks_of_task_.find(task);
    if (found == sinks_of_task_.end() && allows_default) found = sinks_of_task_.find("");
    return found != sinks_of_task_.end() && found->second.contains(sink);
  }

  // Whether version 1 would have stored this row for this sink.
  static bool fits_row(const AnswerSink& sink, const SpooledEvent& row) {
    if (sink.kind == AnswerSink::Kind::kPost) return row.topic == row.event.task + "/" + row.event.source;
    return sink.kind == AnswerSink::Kind::kMqtt && row.topic == with_names(sink.topic, row.event.task, row.event.source);
  }

  std::set<std::string> candidates(const StraySpool& stray, const SpooledEvent& row) const {
    if (is_same_config_ && stray.position > 0 && stray.position <= sinks_.size() && fits_row(sinks_[stray.position - 1], row) &&
        gets_task(stray.position - 1, row.event.task, true))
      return {paths_[stray.position - 1]};
    std::set<std::string> paths;
    for (std::size_t i = 0; i < sinks_.size(); ++i) {
      // A task that has left the file may have had sinks of its own, so without a key the default sinks are no candidates.
      const bool fits = stray.key.empty() ? fits_row(sinks_[i], row) : stray.key == keys_[i];
      if (fits && gets_task(i, row.event.task, !stray.key.empty())) paths.insert(paths_[i]);
    }
    return paths;
  }

  bool is_certain(const StraySpool& stray, std::size_t index) const {
    if (stray.is_unassigned || stray.candidates[index].size() != 1) return false;
    const auto claims = claims_.find({*stray.candidates[index].begin(), stray.events[index].event.task});
    return stray.position == 0 || claims == claims_.end() || claims->second.size() == 1;
  }

  void migrate(StraySpool& stray) {
    std::map<std::string, std::vector<const SpooledEvent*>> by_target;
    std::set<std::string> options;
    for (std::size_t i = 0; i < stray.events.size(); ++i) {
      if (is_certain(stray, i)) {
        by_target[*stray.candidates[i].begin()].push_back(&stray.events[i]);
      } else {
        options.insert(stray.candidates[i].begin(), stray.candidates[i].end());
      }
    }
    std::vector<std::int64_t> moved;
    std::string failure;
    for (const auto& [target, rows] : by_target) {
      if (const Status copied = copy(rows, target); !copied) {
        failure = copied.error().message;
        continue;
      }
      for (const SpooledEvent* row : rows) moved.push_back(row->row);
      result_.news.push_back(
          fmt::format("{} queued events in {} now belong to {}", rows.size(), printable(stray.path, 400), names_.at(target)));
    }
    const std::uint64_t left = stray.events.size() - moved.size();
    if (const std::uint64_t size = stray.spool->size(); size > stray.events.size() && failure.empty())
      return set_aside(stray, size - moved.size(), fmt::format("the event spool {} is damaged", printable(stray.path, 400)));
    if (left == 0) return stray.spool->discard();
    if (const auto removed = moved.empty() ? Result<std::int64_t>(0) : stray.spool->commit(moved, {}); !removed)
      failure = removed.error().message;
    report_orphan(stray, left, failure.empty() ? advice(stray, options) : "they could not be moved to their sink: " + failure);
  }

  Status copy(const std::vector<const SpooledEvent*>& rows, const std::string& target) const {
    TIDELINE_TRY(Spool spool, Spool::open(target, names_.at(target)));
    std::vector<const Event*> events;
    for (const SpooledEvent* row : rows) events.push_back(&row->event);
    if (const auto committed = spool.commit({}, events); !committed) return committed.error();
    return {};
  }

  std::string advice(const StraySpool& stray, std::set<std::string> options) const {
    const std::string& destination = stray.spool->destination();
    // The secret in a URL may have changed, or the arguments of a command.
    const bool is_removed = options.empty();
    const auto without_number = [](const std::string& name) { return name.substr(0, name.rfind(" #")); };
    for (const auto& [path, name] : names_)
      if (is_removed && without_number(name) == without_number(destination)) options.insert(path);
    if (options.empty())
      return fmt::format("their sink{} is no longer configured; restore it to deliver them, or delete the file",
                         destination.empty() ? "" : " (" + printable(destination, 200) + ")");
    std::vector<std::string> choices;
    for (const std::string& path : options) choices.push_back(fmt::format("{} for {}", printable(path, 400), names_.at(path)));
    return fmt::format("their sink is ambiguous; delete the file, or stop the program and rename it to {}",
                       fmt::join(choices, ", or "));
  }

  void report_orphan(StraySpool& stray, std::uint64_t events, const std::string& reason) {
    stray.spool.reset();
    // By the next start this configuration is "the same", and the position would be trusted.
    if (stray.position > 0 && !is_same_config_) rename_to_unassigned(stray);
    const std::string name = printable(stray.path, 400);
    const std::string error = events == 0 ? reason : fmt::format("the orphan spool {} holds {} events: {}", name, events, reason);
    result_.orphans.push_back({.name = name, .kind = "orphan", .queued = events, .error = error, .last_error = error});
    result_.news.push_back(error);
  }

  static void rename_to_unassigned(StraySpool& stray) {
    std::error_code failure;
    std::string path = stray.path + "-unassigned";
    while (std::filesystem::exists(path, failure)) path += "-unassigned";
    std::filesystem::rename(stray.path, path, failure);
    if (failure) return;
    std::filesystem::rename(stray.path + "-wal", path + "-wal", failure);
    stray.path = path;
  }

  void set_aside(StraySpool& stray, std::uint64_t lost, const std::string& damage) {
    stray.spool.reset();
    const Result<std::string> aside = sqlite::set_aside(stray.path);
    const std::string error = damage + "; " + (aside ? "it was renamed to " + printable(*aside, 400) : aside.error().message);
    result_.orphans.push_back({.name = printable(stray.path, 400), .kind = "orphan", .lost = lost, .last_error = error});
    result_.news.push_back(fmt::format("{} events lost: {}", lost, error));
  }

  const std::string& store_;
  const std::vector<AnswerSink>& sinks_;
  const bool has_routes_;
  const bool is_same_config_;
  std::vector<std::string> keys_;             // by sink
  std::vector<std::string> paths_;            // by sink
  std::map<std::string, std::string> names_;  // by path
  std::map<std::string, std::set<std::size_t>> sinks_of_task_;
  std::map<std::pair<std::string, std::string>, std::set<std::size_t>> claims_;  // positions, by target and task
  SpoolMigration result_;
};

}  // namespace

SpoolMigration migrate_spools(const std::string& store, const std::vector<AnswerSink>& sinks, const std::vector<Route>& routes,
                              bool is_same_config) {
  return Migrator(store, sinks, routes, is_same_config).run();
}

}  // namespace tideline::answers
