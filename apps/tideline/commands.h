// Every subcommand.
#pragma once

#include "command.h"

namespace tideline::app {

// Adds the commands that commands.cpp lists.
void add_commands(CLI::App& app, Context& context);

// One line per file cmd_NAME.cpp.
void add_inspect_command(CLI::App& app, Context& context);
void add_watch_command(CLI::App& app, Context& context);
void add_init_command(CLI::App& app, Context& context);
void add_zoo_command(CLI::App& app, Context& context);
void add_schedule_command(CLI::App& app, Context& context);
void add_reproduce_command(CLI::App& app, Context& context);
void add_simulate_command(CLI::App& app, Context& context);
void add_simulate_cluster_command(CLI::App& app, Context& context);
void add_fleet_command(CLI::App& app, Context& context);
void add_plan_command(CLI::App& app, Context& context);
void add_place_command(CLI::App& app, Context& context);
void add_sweep_command(CLI::App& app, Context& context);
void add_profile_command(CLI::App& app, Context& context);
void add_calibrate_command(CLI::App& app, Context& context);
void add_codec_command(CLI::App& app, Context& context);
void add_config_command(CLI::App& app, Context& context);
void add_evaluate_command(CLI::App& app, Context& context);
void add_compress_command(CLI::App& app, Context& context);
void add_privacy_command(CLI::App& app, Context& context);
void add_train_command(CLI::App& app, Context& context);
void add_run_command(CLI::App& app, Context& context);
CLI::App& add_local_command(CLI::App& app, Context& context);
void add_tiles_command(CLI::App& app, Context& context);
void add_together_command(CLI::App& app, Context& context);
void add_node_command(CLI::App& app, Context& context);
void add_operator_command(CLI::App& app, Context& context);
void add_serve_command(CLI::App& app, Context& context);
void add_detector_command(CLI::App& app, Context& context);
void add_devices_command(CLI::App& app, Context& context);
void add_trust_command(CLI::App& app, Context& context);
void add_status_command(CLI::App& app, Context& context);
void add_doctor_command(CLI::App& app, Context& context);
void add_completion_command(CLI::App& app, Context& context);
void add_manual_command(CLI::App& app, Context& context);

// Subcommands of `local`.
void add_local_fleet_command(CLI::App& local, Context& context);
void add_local_train_command(CLI::App& local, Context& context);

}  // namespace tideline::app
