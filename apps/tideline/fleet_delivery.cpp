#include "fleet_delivery.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "core/base/units.h"

namespace tideline::app {
namespace {

// One screen; -o json has everything.
constexpr std::size_t kSinksShown = 12;
constexpr std::size_t kLossesShown = 3;

std::uint64_t lost_of(const nlohmann::ordered_json& entry) { return entry.value("lost", std::uint64_t{0}); }

// Of tasks with readings, and before those of any task with a loss, a backlog or an outage.
void print_accounts(const nlohmann::ordered_json& tasks) {
  std::vector<std::pair<bool, std::string>> lines;
  for (const auto& task : tasks) {
    if (!task.contains("account")) continue;
    const auto count = [&](const char* key) { return task["account"].value(key, std::uint64_t{0}); };
    const Millis outage(task.value("outage_ms", 0.0));
    const bool had_outage = outage >= std::chrono::seconds(1) && count("received") > 0;
    const bool is_notable = had_outage || count("lost") + count("queued") > 0;
    if (!is_notable && !task["frames"].contains("readings")) continue;
    lines.emplace_back(is_notable, fmt::format("{}: {} received = {} answered + {} filtered + {} queued + {} lost{}",
                                               task["name"].get<std::string>(), count("received"), count("answered"),
                                               count("filtered"), count("queued"), count("lost"),
                                               had_outage ? "; " + format_millis(outage) + " without results" : ""));
  }
  std::ranges::stable_partition(lines, [](const auto& line) { return line.first; });
  for (std::size_t i = 0; i < std::min(lines.size(), kLossesShown); ++i) fmt::print("inputs      {}\n", lines[i].second);
  if (lines.size() > kLossesShown) fmt::print("inputs      and {} more tasks (-o json has all)\n", lines.size() - kLossesShown);
}

}  // namespace

void print_delivery_summary(const nlohmann::ordered_json& status) {
  std::uint64_t of_tasks = 0, events = 0, failing = 0;
  std::vector<std::string> tasks;
  for (const auto& task : status["tasks"]) {
    of_tasks += lost_of(task);
    if (lost_of(task) > 0 && tasks.size() <= kLossesShown)
      tasks.push_back(tasks.size() == kLossesShown ? "others" : task["name"].get<std::string>());
  }
  for (const auto& sink : status.value("sinks", nlohmann::ordered_json::array())) {
    events += lost_of(sink);
    failing += sink["error"].is_string() ? 1 : 0;
  }
  const std::uint64_t results = lost_of(status);
  if (results > of_tasks) tasks.emplace_back("tasks that no longer exist");
  print_accounts(status["tasks"]);
  if (results > 0) fmt::print("lost        {} results that nodes had stored, of {}\n", results, fmt::join(tasks, ", "));
  if (events > 0) fmt::print("lost        {} events before delivery to sinks\n", events);
  if (failing > 0) fmt::print("sinks       {} with an error\n", failing);
  if (const auto errors = status.value("internal_errors", std::uint64_t{0}); errors > 0)
    fmt::print("errors      {} internal; see the log of `fleet up`\n", errors);
}

void print_sinks(const nlohmann::ordered_json& status) {
  if (!status.contains("sinks") || status["sinks"].empty()) return;
  std::vector<nlohmann::ordered_json> sinks(status["sinks"].begin(), status["sinks"].end());
  std::ranges::stable_partition(sinks, [](const auto& sink) { return sink["error"].is_string() || lost_of(sink) > 0; });
  fmt::print("\n{:<52} {:>10} {:>10} {:>10}\n", "sink", "delivered", "queued", "lost");
  for (std::size_t n = 0; n < std::min(sinks.size(), kSinksShown); ++n) {
    const auto& sink = sinks[n];
    fmt::print("{:<52} {:>10} {:>10} {:>10}\n", printable(sink["name"].get<std::string>(), 200),
               sink["delivered"].get<std::uint64_t>(), sink["queued"].get<std::uint64_t>(), lost_of(sink));
    if (sink["error"].is_string())
      fmt::print("  error: {}\n", printable(sink["error"].get<std::string>(), 400));
    else if (sink["last_error"].is_string())
      fmt::print("  last error: {}\n", printable(sink["last_error"].get<std::string>(), 400));
  }
  if (sinks.size() > kSinksShown) fmt::print("and {} more (-o json has all)\n", sinks.size() - kSinksShown);
}

}  // namespace tideline::app
