#include "control/dashboard/what_if.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <map>
#include <tuple>

#include <fmt/format.h>

#include "core/base/error_reason.h"
#include "core/base/json.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "planning/fleet/site_schedule.h"
#include "planning/fleet/task_variants.h"

namespace tideline::page {
namespace {

using Json = nlohmann::json;

// For each run of a policy that searches: somebody holds a slider.
constexpr std::chrono::milliseconds kSearch{50};
constexpr double kMbitMost = 1e6;
constexpr double kFasterMost = 1e3;

Error wrong(std::string message) { return {ErrorCode::kInvalidArgument, std::move(message)}; }

// Calls set(name, value) for each entry of that object of the question.
template <typename Set>
Status each_value(JsonMap& question, const char* key, double most, const Set& set) {
  if (!question.has(key)) return {};
  TIDELINE_TRY(const Json* values, question.object(key));
  for (auto entry = values->begin(); entry != values->end(); ++entry) {
    const std::string& name = entry.key();
    const double value = entry->is_number() ? static_cast<double>(*entry) : 0;
    if (!(value > 0 && value <= most))
      return question.error(key, fmt::format("'{}' must be a number above 0 and at most {:g}", printable(name), most));
    if (!set(name, value)) return question.error(key, fmt::format("there is no '{}'", printable(name)));
  }
  return {};
}

Status change(fleet::Fleet& fleet, std::string_view text) {
  TIDELINE_TRY(const Json json, parse_json(text, "the request"));
  if (!json.is_object()) return wrong("the request must be a JSON object");
  JsonMap question(json, "the request", "");
  std::map<std::string, std::size_t> links, tasks;
  for (std::size_t link = 0; link < fleet.cluster.links.size(); ++link) links[fleet::link_name(fleet.cluster, link)] = link;
  for (std::size_t task = 0; task < fleet.tasks.size(); ++task) tasks[fleet.tasks[task].name] = task;
  TIDELINE_CHECK_OK(each_value(question, "links", kMbitMost, [&](const std::string& name, double mbit_s) {
    const auto found = links.find(name);
    if (found != links.end()) fleet.cluster.links[found->second].bytes_per_s = 1e6 / 8 * mbit_s;
    return found != links.end();
  }));
  TIDELINE_CHECK_OK(each_value(question, "nodes", kFasterMost, [&](const std::string& name, double times) {
    const std::size_t node = node_index(fleet.cluster, name);
    if (node < fleet.cluster.nodes.size()) fleet.cluster.nodes[node].slowdown /= times;
    return node < fleet.cluster.nodes.size();
  }));
  TIDELINE_CHECK_OK(each_value(question, "tasks", limits::kFleetRateMax, [&](const std::string& name, double rate_hz) {
    const auto found = tasks.find(name);
    if (found != tasks.end()) fleet.tasks[found->second].rate_hz = rate_hz;
    return found != tasks.end();
  }));
  return question.finish();
}

// The plan of those tasks that could run alone; the others would spoil it for all.
Result<Json> plan_json(const fleet::Fleet& fleet, const fleet::FleetProfiles& profiles, const fleet::FleetPlanOptions& options) {
  Json tasks = Json::object();
  fleet::Fleet possible = fleet;
  possible.tasks.clear();
  std::map<std::pair<fleet::TaskKind, std::optional<double>>, std::string> known;
  for (const fleet::FleetTask& task : fleet.tasks) {
    const auto [why, is_new] = known.try_emplace({kind_of(task), task.min_accuracy});
    if (is_new) {
      const Status can = fleet::check_any_model(fleet, profiles, task);
      why->second = can ? "" : can.error().message;
    }
    if (why->second.empty())
      possible.tasks.push_back(task);
    else
      tasks[task.name] = {{"why", why->second}};
  }
  Json reserved = Json::object();
  std::uint32_t fit = 0;
  if (!possible.tasks.empty()) {
    TIDELINE_TRY(const fleet::FleetPlan plan, fleet::plan_fleet(possible, profiles, options));
    fit = plan.admitted();
    for (std::size_t j = 0; j < plan.tasks.size(); ++j) {
      const fleet::FleetTaskPlan& task = plan.tasks[j];
      Json& json = tasks[possible.tasks[j].name];
      if (!task.admitted) {
        json["why"] = task.why;
        continue;
      }
      json["cut"] = task.cut;
      if (!task.variant.empty()) json["variant"] = task.variant;
      if (task.tiled) json["tiles"] = fleet::tiles_word(*task.tiled);
      json["nodes"] = Json::array();
      for (const std::size_t node : task.nodes) json["nodes"].push_back(fleet.cluster.nodes[node].name);
      if (task.bound) json["bound_ms"] = std::round(10 * task.bound->count()) / 10;
    }
    for (const fleet::FleetResource& resource : plan.resources)
      reserved[resource.name] = std::round(1e3 * resource.reserved / resource.capacity) / 1e3;
  }
  return Json{{"fit", fit}, {"tasks", std::move(tasks)}, {"reserved", std::move(reserved)}};
}

}  // namespace

Result<std::string> WhatIf::ask(std::string_view question, std::vector<fleet::FleetTask> tasks,
                                std::shared_ptr<const fleet::FleetProfiles> profiles) {
  const fleet::FleetProfiles& current = profiles ? *profiles : profiles_;
  fleet::FleetPlanOptions options = options_;
  options.time_limit = kSearch;
  options.cancel = CancelToken();
  {
    const std::lock_guard lock(cancel_mutex_);
    if (is_over_) return Error{ErrorCode::kCancelled, "the fleet has stopped", ErrorReason::kConflict};
    newest_.cancel();
    newest_ = options.cancel;
  }
  const std::lock_guard lock(mutex_);
  const Error superseded{ErrorCode::kCancelled, "superseded by a newer request", ErrorReason::kConflict};
  if (options.cancel.cancelled()) return superseded;
  const auto plan = [&](const fleet::Fleet& fleet) -> Result<Json> {
    Result<Json> planned = plan_json(fleet, current, options);
    if (!planned && planned.error().code == ErrorCode::kCancelled) return superseded;
    return planned;
  };
  const auto begin = std::chrono::steady_clock::now();
  fleet::Fleet changed = site_;
  changed.tasks = tasks;
  TIDELINE_CHECK_OK(change(changed, question));
  TIDELINE_TRY(const Json then, plan(changed));
  const double ms = std::chrono::duration<double, std::milli>(std::chrono::steady_clock::now() - begin).count();
  if (now_.empty() || tasks != tasks_ || profiles != newer_profiles_) {
    changed = site_;
    changed.tasks = tasks;
    TIDELINE_TRY(const Json now, plan(changed));
    now_ = now.dump(-1, ' ', false, Json::error_handler_t::replace);
    tasks_ = std::move(tasks);
    newer_profiles_ = std::move(profiles);
  }
  return fmt::format(R"({{"ms":{:.1f},"now":{},"then":{}}})", ms, now_,
                     then.dump(-1, ' ', false, Json::error_handler_t::replace));
}

void WhatIf::end() {
  {
    const std::lock_guard lock(cancel_mutex_);
    is_over_ = true;
    newest_.cancel();
  }
  const std::lock_guard lock(mutex_);
}

}  // namespace tideline::page
