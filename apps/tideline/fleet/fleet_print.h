// What the fleet commands share: the options of a plan, and a plan as JSON and for people.
#pragma once

#include <string>

#include <nlohmann/json.hpp>

#include "command.h"
#include "core/report/table.h"
#include "planning/fleet/plan_fleet.h"

namespace tideline::app {

struct FleetPlanArguments {
  std::string policy;  // empty: the file's; the same for model
  std::string model;
  std::uint64_t seed = 1;
  double time_limit_s = 0.5;
  std::uint64_t steps = 0;
  double profile_seconds = 20;  // for a model that nobody has measured on a node
};
void add_fleet_plan_options(CLI::App& command, FleetPlanArguments& arguments);
fleet::FleetPlanOptions plan_options(const fleet::Fleet& fleet, const FleetPlanArguments& arguments, const CancelToken& cancel);

// The keys of docs/guides/fleets.md.
nlohmann::ordered_json fleet_plan_json(const fleet::Fleet& fleet, const fleet::FleetPlan& plan);
void print_fleet_plan(const fleet::Fleet& fleet, const fleet::FleetPlan& plan);
// Of fleet::power_json(), the fullest budgets first.
void print_planned_power(const nlohmann::ordered_json& power);

// A task's `cut` as tables show it: "runs on gateway", "runs on server" or "split after BLOCK". CSV keeps the `cut` itself.
std::string placement_text(const std::string& cut, const std::string& tiles);
report::Table::Cell placement_cell(const std::string& cut, const std::string& tiles);
// "door: 12 of 90 tiles were stolen".
std::string stealing_text(const std::string& task, std::uint64_t own, std::uint64_t stolen);
// False for tiles without work stealing.
bool is_simulated(const fleet::FleetTask& task, const fleet::FleetTaskPlan& plan);
// fleet::tiles_word() of a task in tiles, otherwise empty.
std::string tiles_of(const fleet::FleetTaskPlan& task);

// `tideline fleet up`, `status`, `report`, `submit`, `remove` and `down`, below `tideline fleet`.
void add_fleet_up_commands(CLI::App& fleet, Context& context);

}  // namespace tideline::app
