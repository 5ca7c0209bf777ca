// tideline fleet: many tasks on one site.
#include <algorithm>
#include <cstdio>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "commands.h"
#include "control/launch/fleet_load.h"
#include "core/base/limits.h"
#include "core/platform/files.h"
#include "fleet_print.h"
#include "model_options.h"
#include "planning/fleet/plan_fleet.h"
#include "planning/schedule/online/run.h"
#include "planning/schedule/policy.h"
#include "trust_option.h"

namespace tideline::app {
namespace {

struct FleetArguments {
  std::string file;
  std::string out;
  FleetPlanArguments plan;
};

Status write_fleet_instance(Context& context, const FleetArguments& arguments) {
  TIDELINE_TRY(fleet::Fleet fleet, fleet::load_fleet(arguments.file));
  TIDELINE_TRY(const fleet::FleetProfiles profiles,
               load_fleet_to_plan(caller_of(context), fleet, arguments.plan.profile_seconds));
  TIDELINE_TRY(const fleet::SiteInstance site, fleet::site_instance(fleet, profiles));
  const std::string text = schedule::write_instance(site.instance);
  if (arguments.out.empty()) {
    fmt::print("{}", text);
    return {};
  }
  TIDELINE_CHECK_OK(write_file_atomic(arguments.out, text));
  const auto models = site.instance.models.size();
  if (context.output == Output::kJson)
    fmt::print("{}\n", nlohmann::json{{"file", arguments.out},
                                      {"servers", site.instance.servers.size()},
                                      {"tasks", site.instance.tasks.size()},
                                      {"models", models}}
                           .dump());
  else
    fmt::print("{}: {} tasks of {} models on {} servers; work is in milliseconds of the gateways\n", arguments.out,
               site.instance.tasks.size(), models, site.instance.servers.size());
  return {};
}

Status plan(Context& context, const FleetArguments& arguments) {
  TIDELINE_TRY(fleet::Fleet fleet, fleet::load_fleet(arguments.file));
  TIDELINE_TRY(const fleet::FleetProfiles profiles,
               load_fleet_to_plan(caller_of(context), fleet, arguments.plan.profile_seconds));
  TIDELINE_TRY(const fleet::FleetPlan planned,
               fleet::plan_fleet(fleet, profiles, plan_options(fleet, arguments.plan, context.interrupted)));
  if (context.output == Output::kJson)
    fmt::print("{}\n", fleet_plan_json(fleet, planned).dump());
  else
    print_fleet_plan(fleet, planned);
  return {};
}

}  // namespace

void add_fleet_command(CLI::App& app, Context& context) {
  CLI::App* command = app.add_subcommand("fleet", "Plan, deploy and supervise many inference tasks");
  command->require_subcommand(1);
  const auto arguments = std::make_shared<FleetArguments>();
  const auto add = [&](const char* name, const char* help) {
    CLI::App* each = command->add_subcommand(name, help);
    each->add_option("FILE", arguments->file, "Fleet file (docs/formats/fleet.md)")->required()->type_name("FLEET");
    add_output_option(*each, context);
    return each;
  };
  CLI::App* plan_command =
      add("plan", "Decide which tasks are admitted, where each runs, and how much link and CPU capacity it reserves");
  add_fleet_plan_options(*plan_command, arguments->plan);
  plan_command->footer(
      "Examples:\n  tideline fleet plan site/fleet.yaml\n  tideline fleet plan site/fleet.yaml --model paper --policy fixed:2 -o "
      "json");
  add_trust_option(*plan_command, context);
  on_run(*plan_command, context, [arguments, &context] { return plan(context, *arguments); });
  CLI::App* instance_command = add("instance", "Export the fleet as an instance file for `tideline schedule`");
  instance_command->add_option("--out", arguments->out, "Output file")->type_name("FILE");
  instance_command->footer(
      "Example:\n  tideline fleet instance fleet.yaml --out city.json\n  tideline schedule city.json --model queueing --arrivals "
      "periodic --cloud-gflops 1000");
  add_trust_option(*instance_command, context);
  on_run(*instance_command, context, [arguments, &context] { return write_fleet_instance(context, *arguments); });
  add_fleet_up_commands(*command, context);
}

}  // namespace tideline::app
