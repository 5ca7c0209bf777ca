// The commands of `tideline`, ordered and grouped for --help.
#include "commands.h"

namespace tideline::app {

void add_commands(CLI::App& app, Context& context) {
  add_watch_command(app, context);
  add_init_command(app, context);
  add_plan_command(app, context);
  add_run_command(app, context);
  CLI::App& local = add_local_command(app, context);
  add_local_fleet_command(local, context);
  add_local_train_command(local, context);
  app.group_subcommands("Get started");
  add_node_command(app, context);
  add_fleet_command(app, context);
  add_operator_command(app, context);
  add_serve_command(app, context);
  add_detector_command(app, context);
  add_status_command(app, context);
  add_doctor_command(app, context);
  add_trust_command(app, context);
  add_devices_command(app, context);
  add_config_command(app, context);
  app.group_subcommands("Operate");
  add_inspect_command(app, context);
  add_profile_command(app, context);
  add_evaluate_command(app, context);
  add_compress_command(app, context);
  add_privacy_command(app, context);
  add_train_command(app, context);
  add_zoo_command(app, context);
  app.group_subcommands("Models");
  add_tiles_command(app, context);
  add_together_command(app, context);
  app.group_subcommands("Several devices");
  add_sweep_command(app, context);
  add_place_command(app, context);
  add_calibrate_command(app, context);
  add_codec_command(app, context);
  app.group_subcommands("Analyse");
  add_schedule_command(app, context);
  add_simulate_command(app, context);
  add_simulate_cluster_command(app, context);
  add_reproduce_command(app, context);
  app.group_subcommands("Research");
  add_completion_command(app, context);
  add_manual_command(app, context);
  app.group_subcommands("Shell");
}

}  // namespace tideline::app
