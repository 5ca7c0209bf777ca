#include "trial_report.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "control/coordinator/fleet_view.h"
#include "core/base/text.h"
#include "fleet/fleet_print.h"

namespace tideline::app {
namespace {

using FleetJson = nlohmann::ordered_json;

// What a person reads; -o json has all.
constexpr std::size_t kTasksShownMax = 60;

FleetJson latency_json(const fleet::TaskFigures& seen, double scale) {
  if (seen.answered() == 0) return nullptr;
  return {{"median", seen.median_ms / scale}, {"p95", seen.p95_ms / scale}, {"p99", seen.p99_ms / scale}};
}

// `simulated`: empty, or one per task.
using Simulated = std::vector<fleet::TaskFigures>;

// What a request of each task took that met no other, of its slowest source; empty when it was not measured.
std::vector<double> alone_by_task(const fleet::Fleet& fleet, const fleet::FleetPlan& plan,
                                  const std::vector<fleet::LoneRequest>& alone) {
  std::vector<double> alone_ms(alone.empty() ? 0 : plan.tasks.size());
  std::size_t source = 0;
  for (std::size_t j = 0; j < alone_ms.size(); ++j)
    for (std::size_t i = 0; plan.tasks[j].admitted && !plan.tasks[j].tiled && i < fleet.tasks[j].sources.size(); ++i)
      alone_ms[j] = std::max(alone_ms[j], alone[source++].total().count());
  return alone_ms;
}

// Tasks in tiles are simulated only with work stealing.
bool has_simulated_tasks(const Simulated& simulated) {
  return std::any_of(simulated.begin(), simulated.end(), [](const fleet::TaskFigures& task) { return task.requests > 0; });
}

// How far a run was from its simulation, over the tasks that ran.
struct SimulatedDifference {
  double late_points_max = 0;  // of the shares of requests that were late or dropped, in percent of all
  double median_error = 0;     // relative, of the median latency: of half of the tasks
  double median_error_max = 0;
};

SimulatedDifference difference_of(const fleet::FleetPlan& plan, const fleet::TrialResult& run, const Simulated& simulated) {
  SimulatedDifference difference;
  std::vector<double> medians;
  for (std::size_t j = 0; j < plan.tasks.size(); ++j) {
    const fleet::TaskFigures& seen = run.tasks[j].figures;
    const fleet::TaskFigures& should = simulated[j];
    if (!plan.tasks[j].admitted || seen.answered() == 0 || should.answered() == 0) continue;
    const auto share = [](const fleet::TaskFigures& figures) {
      return static_cast<double>(figures.late + figures.dropped) / static_cast<double>(figures.requests);
    };
    difference.late_points_max = std::max(difference.late_points_max, 100 * std::abs(share(seen) - share(should)));
    medians.push_back(std::abs(seen.median_ms / should.median_ms - 1));
  }
  std::sort(medians.begin(), medians.end());
  if (!medians.empty()) {
    difference.median_error = medians[medians.size() / 2];
    difference.median_error_max = medians.back();
  }
  return difference;
}

}  // namespace

TaskNotes notes_of(const TrialReport& facts) {
  TaskNotes notes;
  for (std::size_t j = 0; j < facts.run.tasks.size(); ++j) notes.add(facts.fleet.tasks[j].name, facts.run.tasks[j].notes);
  return notes;
}

std::optional<Error> nothing_in_time(const TrialReport& facts) {
  const fleet::Fleet& fleet = facts.fleet;
  const fleet::FleetPlan& plan = facts.plan;
  const fleet::TrialResult& run = facts.run;
  std::uint64_t requests = 0, answered = 0, in_time = 0;
  bool is_promised = false;
  for (std::size_t j = 0; j < plan.tasks.size(); ++j) {
    const fleet::TaskFigures& seen = run.tasks[j].figures;
    requests += seen.requests;
    answered += seen.answered();
    in_time += seen.answered() - (seen.late - seen.failed);
    is_promised = is_promised || plan.tasks[j].bound.has_value();
  }
  if (in_time > 0) return std::nullopt;
  for (std::size_t j = 0; j < plan.tasks.size(); ++j) {
    const fleet::TrialTask& task = run.tasks[j];
    if (requests == 0 && task.frames && task.frames->ended)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("task '{}' had no frame to send: {}", fleet.tasks[j].name,
                               !task.frames->why.empty()                                        ? printable(task.frames->why, 400)
                               : fleet.tasks[j].frames.kind == fleet::FrameOrigin::Kind::kModel ? "standard input was empty"
                                                                                                : "its video has no frames")};
    if (requests == 0 && task.frames && task.frames->is_away)
      return Error{ErrorCode::kDisconnected,
                   fmt::format("task '{}' had no frame to send: {}", fleet.tasks[j].name, printable(task.frames->why, 400))};
    if (answered == 0 && task.first_failure) {
      Error error =
          with_context(*task.first_failure, fmt::format("no request succeeded; first error of '{}'", fleet.tasks[j].name));
      error.code = ErrorCode::kDisconnected;
      return error;
    }
  }
  // Other models let in what will be late.
  if (requests == 0 || !is_promised) return std::nullopt;
  return Error{ErrorCode::kDeadlineExceeded,
               "no request met its deadline: this machine may be too slow for the fleet, see --time-scale"};
}

FleetJson trial_json(const TrialReport& facts) {
  const fleet::Fleet& fleet = facts.fleet;
  const fleet::FleetPlan& plan = facts.plan;
  const fleet::TrialResult& run = facts.run;
  const Simulated& simulated = facts.simulated;
  const double scale = facts.time_scale;
  const auto own_time = [scale](const std::optional<Millis>& time) {
    return time ? FleetJson(time->count() / scale) : FleetJson(nullptr);
  };
  FleetJson json{
      {"policy", plan.policy},       {"model", to_string(plan.model)},
      {"admitted", plan.admitted()}, {"refused", plan.tasks.size() - plan.admitted()},
      {"on_time", run.on_time},      {"upper_bound", plan.upper_bound ? FleetJson(*plan.upper_bound) : FleetJson(nullptr)},
      {"duration_s", run.seconds},   {"time_scale", scale},
      {"tasks", FleetJson::array()}, {"links", FleetJson::array()},
      {"nodes", FleetJson::array()}};
  const auto text_or_null = [](const std::string& text) { return text.empty() ? FleetJson(nullptr) : FleetJson(text); };
  for (const answers::SinkStatus& sink : run.node_sinks)
    json["node_sinks"].push_back({{"name", sink.name},
                                  {"kind", sink.kind},
                                  {"delivered", sink.delivered},
                                  {"queued", sink.queued},
                                  {"lost", sink.lost},
                                  {"error", text_or_null(sink.error)},
                                  {"last_error", text_or_null(sink.last_error)}});
  if (has_simulated_tasks(simulated)) {
    const SimulatedDifference difference = difference_of(plan, run, simulated);
    json["simulated"] = {{"late_points_max", difference.late_points_max},
                         {"median_error", difference.median_error},
                         {"median_error_max", difference.median_error_max}};
  }
  const std::vector<double> alone_ms = alone_by_task(fleet, plan, facts.alone);
  for (std::size_t j = 0; j < plan.tasks.size(); ++j) {
    const fleet::FleetTaskPlan& task = plan.tasks[j];
    const fleet::TaskFigures& seen = run.tasks[j].figures;
    json["tasks"].push_back(
        {{"name", fleet.tasks[j].name},
         {"admitted", task.admitted},
         {"cut", task.admitted ? FleetJson(task.cut) : FleetJson(nullptr)},
         {"codec", task.admitted ? FleetJson(task.codec) : FleetJson(nullptr)},
         {"requests", seen.requests},
         {"late", seen.late},
         {"dropped", seen.dropped},
         {"failed", seen.failed},
         {"lost", seen.lost},
         {"on_time", task.admitted && seen.on_time()},
         {"latency_ms", latency_json(seen, scale)},
         {"predicted_ms", own_time(task.predicted)},
         {"bound_ms", own_time(task.bound)},
         {"deadline_ms", fleet.tasks[j].deadline.count() / scale},
         {"verified", facts.is_verified && task.admitted ? FleetJson(run.tasks[j].verified) : FleetJson(nullptr)},
         {"first_failure", run.tasks[j].first_failure ? FleetJson(run.tasks[j].first_failure->message) : FleetJson(nullptr)},
         {"why", task.admitted ? FleetJson(nullptr) : FleetJson(task.why)},
         {"frames", fleet::frames_json(run.tasks[j].frames)},
         {"gates", gates_json(run.tasks[j].gates)},
         {"notes", run.tasks[j].notes}});
    if (!task.variant.empty()) json["tasks"].back()["variant"] = task.variant;
    if (!tiles_of(task).empty()) json["tasks"].back()["tiles"] = tiles_of(task);
    if (run.tasks[j].stealing) json["tasks"].back()["work_stealing"] = fleet::stealing_json(run.tasks[j].stealing);
    if (simulated.empty()) continue;
    json["tasks"].back()["simulated"] = nullptr;
    if (!is_simulated(fleet.tasks[j], task)) continue;
    const fleet::TaskFigures& should = simulated[j];
    json["tasks"].back()["simulated"] = {
        {"requests", should.requests},
        {"late", should.late},
        {"dropped", should.dropped},
        {"latency_ms", latency_json(should, scale)},
        {"alone_ms", task.admitted && !task.tiled ? FleetJson(alone_ms[j] / scale) : FleetJson(nullptr)}};
  }
  for (std::size_t r = 0; r < plan.resources.size(); ++r) {
    const fleet::FleetResource& resource = plan.resources[r];
    // A link stretched in time carries so much less per second.
    if (resource.is_link)
      json["links"].push_back({{"name", resource.name},
                               {"capacity_mbit_s", resource.capacity * scale},
                               {"reserved_mbit_s", resource.reserved * scale},
                               {"used_mbit_s", run.resources[r].mbit_s * scale}});
    else
      json["nodes"].push_back({{"name", resource.name},
                               {"capacity_cores", resource.capacity},
                               {"reserved_cores", resource.reserved},
                               {"used_cores", run.resources[r].cores}});
  }
  return json;
}

void print_trial(const TrialReport& facts) {
  const fleet::Fleet& fleet = facts.fleet;
  const fleet::FleetPlan& plan = facts.plan;
  const fleet::TrialResult& run = facts.run;
  const Simulated& simulated = facts.simulated;
  const double scale = facts.time_scale;
  const auto shown = [scale](double ms) { return format_millis(Millis(ms / scale)); };
  if (scale != 1)
    fmt::print("time        scaled by {:g} (rates, deadlines, links and nodes); figures are converted back to unscaled time\n",
               scale);
  fmt::print("admitted    {} of {} tasks ({}, {} model)\n", plan.admitted(), plan.tasks.size(), plan.policy,
             to_string(plan.model));
  fmt::print("on time     {} of them: at most 1 % of their requests late or dropped, in {:.0f} s\n\n", run.on_time, run.seconds);
  if (has_simulated_tasks(simulated)) {
    const SimulatedDifference difference = difference_of(plan, run, simulated);
    fmt::print(
        "simulated   late-request rates differ by at most {:.1f} points; median latencies by {:.1f} % (typical task), {:.1f} % "
        "at most\n\n",
        difference.late_points_max, 100 * difference.median_error, 100 * difference.median_error_max);
  }
  fmt::print("{:<20} {:<24} {:>8} {:>6} {:>7} {:>10} {:>10} {:>10} {:>10} {:>10} {}\n", "task", "placement", "requests", "late",
             "dropped", "predicted", "median", "p95", "p99", "deadline",
             std::string(simulated.empty() ? "" : " simulated") + (facts.is_verified ? " verified" : ""));
  std::size_t lines = 0;
  for (std::size_t j = 0; j < plan.tasks.size() && lines < kTasksShownMax; ++j) {
    if (!plan.tasks[j].admitted) continue;
    ++lines;
    const fleet::TaskFigures& seen = run.tasks[j].figures;
    fmt::print("{:<20} {:<24} {:>8} {:>6} {:>7} {:>10} {:>10} {:>10} {:>10} {:>10} {}\n", fleet.tasks[j].name,
               placement_text(plan.tasks[j].cut, tiles_of(plan.tasks[j])).substr(0, 24), seen.requests, seen.late, seen.dropped,
               shown(plan.tasks[j].predicted->count()), shown(seen.median_ms), shown(seen.p95_ms), shown(seen.p99_ms),
               shown(fleet.tasks[j].deadline.count()),
               (simulated.empty()
                    ? std::string()
                    : fmt::format("{:>10}", is_simulated(fleet.tasks[j], plan.tasks[j]) ? shown(simulated[j].median_ms) : "-")) +
                   (!facts.is_verified      ? ""
                    : run.tasks[j].verified ? " yes"
                                            : " NO"));
  }
  if (lines < plan.admitted()) fmt::print("and {} more (-o json has all tasks)\n", plan.admitted() - lines);
  for (std::size_t j = 0; j < plan.tasks.size(); ++j)
    if (const auto& frames = run.tasks[j].frames; frames && frames->readings)
      fmt::print("\n{}: {} windows from {}{}{}\n", fleet.tasks[j].name, frames->read, series::describe(*frames->readings),
                 frames->why.empty() ? "" : "; ", printable(frames->why, 400));
    else if (frames)
      fmt::print("\n{}: {} frames received{}{}, {} of them bad{}{}\n", fleet.tasks[j].name, frames->read,
                 fleet.tasks[j].frames.kind == fleet::FrameOrigin::Kind::kModel ? " on standard input" : "",
                 frames->ended ? ", which has ended" : "", frames->bad, frames->why.empty() ? "" : ": ",
                 printable(frames->why, 400));
  for (std::size_t j = 0; j < plan.tasks.size(); ++j)
    for (const GateCount& gate : run.tasks[j].gates) fmt::print("\n{}: {}", fleet.tasks[j].name, gate_text(gate));
  for (std::size_t j = 0; j < plan.tasks.size(); ++j)
    if (const auto& tiles = run.tasks[j].stealing)
      fmt::print("\n{}", stealing_text(fleet.tasks[j].name, tiles->own, tiles->stolen));
  if (std::ranges::any_of(run.tasks, [](const fleet::TrialTask& task) { return task.stealing.has_value(); })) fmt::print("\n");
  notes_of(facts).print();
  fmt::print("\n{:<32} {:>10} {:>10} {:>10}\n", "link or node", "used", "reserved", "capacity");
  for (std::size_t r = 0; r < plan.resources.size(); ++r) {
    const fleet::FleetResource& resource = plan.resources[r];
    const double factor = resource.is_link ? scale : 1;
    fmt::print("{:<32} {:>10.3f} {:>10.3f} {:>10.3f} {}\n", resource.name,
               resource.is_link ? run.resources[r].mbit_s * factor : run.resources[r].cores, resource.reserved * factor,
               resource.capacity * factor, resource.is_link ? "Mbit/s" : "cores");
  }
  for (std::size_t j = 0; j < plan.tasks.size(); ++j)
    if (run.tasks[j].first_failure) {
      fmt::print("\nfirst failure of {}: {}\n", fleet.tasks[j].name, run.tasks[j].first_failure->message);
      break;
    }
}

}  // namespace tideline::app
