# The folders are not libraries: a target's sources are compiled together, so names in anonymous namespaces must differ across them.

# Options, output and signals, shared with tideline-train.
add_library(tideline_cli STATIC
  command.cpp cli/command_line.cpp cli/help.cpp cli/output.cpp cli/overwriting.cpp cli/page_file.cpp cli/pages.cpp
  cli/hidden_arguments.cpp
  cli/signals.cpp options/log_option.cpp options/train_options.cpp options/trust_option.cpp cli/readiness.cpp)
target_include_directories(tideline_cli PUBLIC .)
target_link_libraries(tideline_cli PUBLIC
  tideline_flags tideline_access tideline_authority tideline_base tideline_platform tideline_report tideline_transport tideline_version
  CLI11::CLI11 fmt::fmt nlohmann_json::nlohmann_json)

# main(), `local run` and `node`, and the options and reports that other commands share with them.
add_library(tideline_cli_run STATIC
  main.cpp diagnose/cmd_devices.cpp local/cmd_local.cpp node/cmd_node.cpp shell/completion.cpp local/fixed_plans.cpp
  node/slowdown_profiles.cpp
  options/http_options.cpp options/hub_models.cpp options/metrics_option.cpp options/model_options.cpp node/node_private.cpp
  plan/plan_page.cpp plan/plan_print.cpp plan/plan_question.cpp plan/private_report.cpp node/quota_options.cpp
  run/run_answers.cpp run/run_page.cpp run/run_reader.cpp run/run_report.cpp run/run_session.cpp run/run_timeline.cpp
  options/task_options.cpp run/run_results.cpp)
target_link_libraries(tideline_cli_run PUBLIC
  tideline_cli tideline_api tideline_autoconfig tideline_explain tideline_health tideline_http tideline_hub tideline_local
  tideline_private_plan tideline_readings tideline_streams)

# One line per command, so that two changes seldom meet.
add_executable(tideline
  commands.cpp
  inspect/cmd_inspect.cpp
  init/cmd_init.cpp init/photo_answer.cpp init/way_trials.cpp
  zoo/cmd_zoo.cpp
  watch/cmd_watch.cpp watch/password_prompt.cpp watch/watch_sites.cpp watch/watch_steps.cpp
  research/cmd_schedule.cpp
  research/cmd_reproduce.cpp research/cmd_simulate.cpp research/cmd_simulate_cluster.cpp
  plan/cmd_plan.cpp plan/plan_command.cpp plan/plan_group.cpp
  plan/cmd_sweep.cpp
  serve/cmd_detector.cpp
  diagnose/cmd_config.cpp
  profile/cmd_calibrate.cpp
  profile/cmd_profile.cpp profile/profile_nodes.cpp
  serve/cmd_serve.cpp
  diagnose/cmd_status.cpp
  diagnose/cmd_doctor.cpp
  shell/cmd_completion.cpp
  shell/cmd_manual.cpp shell/manual.cpp
  profile/cmd_codec.cpp
  trust/cmd_trust.cpp trust/trust_show.cpp
  evaluate/cmd_evaluate.cpp evaluate/evaluate_exits.cpp evaluate/evaluate_page.cpp evaluate/evaluate_targets.cpp
  train/add_exit.cpp train/cmd_train.cpp
  run/cmd_run.cpp
  fleet/cmd_fleet.cpp fleet/fleet_invite.cpp fleet/fleet_page.cpp fleet/fleet_print.cpp local/fleet_run_page.cpp fleet/fleet_status.cpp
  fleet/fleet_up.cpp fleet/site_roles.cpp fleet/task_notes.cpp
  local/local_fleet.cpp local/trial_nodes.cpp local/trial_report.cpp
  tiles/cmd_tiles.cpp tiles/tiles_report.cpp tiles/tiles_sources.cpp tiles/tiles_sources_report.cpp
  multiview/cmd_together.cpp multiview/together_cluster.cpp multiview/together_run.cpp
  compress/cmd_compress.cpp compress/compress_command.cpp compress/compress_report.cpp
  train/new_head.cpp train/train_job.cpp train/train_sensor.cpp
  fleet/cmd_operator.cpp
  plan/plan_private.cpp
  privacy/cmd_privacy.cpp privacy/privacy_command.cpp cli/trainer_child.cpp
  place/cmd_place.cpp place/place_network.cpp
  options/site_options.cpp fleet/site_change.cpp
  plan/plan_overview.cpp)
target_link_libraries(tideline PRIVATE
  tideline_cli_run tideline_base tideline_codec tideline_platform tideline_tensor tideline_input tideline_model tideline_zoo
  tideline_cluster tideline_tiles tideline_transport tideline_engine tideline_profile tideline_plan tideline_measure tideline_cost
  tideline_planner tideline_client tideline_autoconfig tideline_sinks tideline_api tideline_explain tideline_node tideline_streams tideline_local
  tideline_schedule tideline_schedule_online tideline_schedule_extended tideline_schedule_measured tideline_schedule_queueing tideline_fleet tideline_tasks tideline_coordinator tideline_trial tideline_dashboard
  tideline_sim tideline_multiview tideline_reproduce tideline_report tideline_data tideline_evaluate tideline_train_exits tideline_train_job tideline_train_report tideline_train_transfer
  tideline_authority
  tideline_hub tideline_launch tideline_site tideline_accept tideline_watch tideline_multisite
  tideline_serve tideline_sound
  tideline_frigate
  tideline_operator
  tideline_compress_all
  tideline_train_sensor
  tideline_placement tideline_sim_adapt tideline_sim_fleet
  tideline_doctor tideline_health
  CLI11::CLI11 nlohmann_json::nlohmann_json)
foreach(target IN ITEMS tideline_cli tideline_cli_run tideline)
  tideline_runs_once(${target})
  tideline_use_unity(${target})
endforeach()
# The linker keeps the first copy of each template and inline function, so the request path comes before the unoptimised code.
if(TIDELINE_OPTIMISE STREQUAL "requests")
  foreach(name IN ITEMS transport wire client node pipeline executors events results sinks streams camera tasks http kserve serve)
    target_link_options(tideline PRIVATE "LINKER:--whole-archive,$<TARGET_FILE:tideline_${name}>,--no-whole-archive")
  endforeach()
endif()
tideline_test(inspect_command_test SOURCES inspect/cmd_inspect_test.cpp DEPENDS tideline_model onnx_proto
  nlohmann_json::nlohmann_json LABEL e2e)
if(TIDELINE_TESTS)
  add_dependencies(inspect_command_test tideline)
endif()
