// tideline fleet: many tasks on one site.
#include <algorithm>
#include <cstdio>
#include <filesystem>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "commands.h"
#include "control/doctor/fleet_limits.h"
#include "control/launch/fleet_load.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/command_folder.h"
#include "core/platform/files.h"
#include "core/platform/open_files.h"
#include "fleet_invite.h"
#include "fleet_print.h"
#include "options/model_options.h"
#include "options/site_options.h"
#include "options/trust_option.h"
#include "planning/fleet/online_arrivals.h"
#include "planning/fleet/plan_fleet.h"
#include "planning/schedule/online/run.h"
#include "planning/schedule/policy.h"

namespace tideline::app {
namespace {

struct FleetArguments {
  std::string file;
  std::string out;
  bool has_mean_loads = false;
  FleetPlanArguments plan;
};

Result<fleet::FleetProfiles> load_with_profiles(Context& context, const FleetArguments& arguments, fleet::Fleet& fleet) {
  TIDELINE_TRY(const auto host, open_host(context, arguments.file));
  // A fleet without `cluster` is profiled without a node.
  TIDELINE_TRY(fleet, host->folder() ? host->load_fleet(context.interrupted) : fleet::load_fleet(arguments.file));
  return load_fleet_to_plan(without_results(caller_of(context)), fleet, arguments.plan.profile_seconds);
}

Status write_fleet_instance(Context& context, const FleetArguments& arguments) {
  fleet::Fleet fleet;
  TIDELINE_TRY(const fleet::FleetProfiles profiles, load_with_profiles(context, arguments, fleet));
  TIDELINE_TRY(fleet::SiteInstance site, fleet::site_instance(fleet, profiles));
  if (arguments.has_mean_loads) {
    TIDELINE_TRY(site.instance, fleet::online_instance(fleet, profiles));
  }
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
  fleet::Fleet fleet;
  TIDELINE_TRY(const fleet::FleetProfiles profiles, load_with_profiles(context, arguments, fleet));
  TIDELINE_TRY(const fleet::FleetPlan planned,
               fleet::plan_fleet(fleet, profiles, plan_options(fleet, arguments.plan, context.interrupted)));
  if (context.output == Output::kJson)
    fmt::print("{}\n", fleet_plan_json(fleet, planned).dump());
  else
    print_fleet_plan(fleet, planned);
  for (const doctor::Finding& limit : doctor::check_limits(fleet, &planned, open_file_limit()))
    print_note(context, fmt::format("{} {}: {}", limit.subject, limit.message, limit.fix));
  return {};
}

}  // namespace

void add_fleet_command(CLI::App& app, Context& context) {
  CLI::App* command = app.add_subcommand("fleet", "Plan, deploy and supervise many inference tasks");
  command->require_subcommand(1);
  const auto arguments = std::make_shared<FleetArguments>();
  const auto add = [&](const char* name, const char* help) {
    CLI::App* each = command->add_subcommand(name, help);
    add_fleet_argument(*each, arguments->file);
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
  instance_command->add_flag("--mean-loads", arguments->has_mean_loads,
                             "Export the costs that the fleet's online policy sees, for example as its `history`");
  instance_command->footer(
      "Example:\n  tideline fleet instance fleet.yaml --out city.json\n  tideline schedule city.json --model queueing --arrivals "
      "periodic --cloud-gflops 1000");
  add_trust_option(*instance_command, context);
  on_run(*instance_command, context, [arguments, &context] { return write_fleet_instance(context, *arguments); });
  add_fleet_up_commands(*command, context);
  add_fleet_invite_command(*command, context);
}

}  // namespace tideline::app
