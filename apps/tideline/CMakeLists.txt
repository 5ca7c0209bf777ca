# Options, output and signals, shared with tideline-train.
add_library(tideline_cli STATIC
  command.cpp command_line.cpp help.cpp output.cpp overwriting.cpp page_file.cpp pages.cpp signals.cpp
  train_options.cpp trust_option.cpp)
target_link_libraries(tideline_cli PUBLIC
  tideline_flags tideline_authority tideline_base tideline_platform tideline_report tideline_transport tideline_version
  CLI11::CLI11 fmt::fmt nlohmann_json::nlohmann_json)

# main(), `local run` and `node`, shared with tideline-demo.
add_library(tideline_cli_run STATIC
  main.cpp cmd_devices.cpp cmd_local.cpp cmd_node.cpp
  completion.cpp fixed_plans.cpp http_options.cpp hub_models.cpp metrics_option.cpp model_options.cpp node_private.cpp
  plan_page.cpp plan_print.cpp plan_question.cpp private_report.cpp quota_options.cpp run_answers.cpp run_page.cpp run_reader.cpp
  run_report.cpp run_session.cpp run_timeline.cpp task_options.cpp)
target_link_libraries(tideline_cli_run PUBLIC
  tideline_cli tideline_api tideline_autoconfig tideline_explain tideline_health tideline_http tideline_hub tideline_local
  tideline_private_plan tideline_readings tideline_streams)

# One line per command, so that two changes seldom meet.
add_executable(tideline
  commands.cpp
  cmd_inspect.cpp
  cmd_init.cpp photo_answer.cpp way_trials.cpp
  cmd_zoo.cpp
  cmd_watch.cpp
  cmd_schedule.cpp
  cmd_reproduce.cpp cmd_simulate.cpp cmd_simulate_cluster.cpp
  cmd_plan.cpp plan_group.cpp
  cmd_sweep.cpp
  cmd_detector.cpp
  cmd_config.cpp
  cmd_calibrate.cpp
  cmd_profile.cpp profile_nodes.cpp
  cmd_serve.cpp
  cmd_status.cpp
  cmd_doctor.cpp
  cmd_completion.cpp
  cmd_manual.cpp manual.cpp
  cmd_codec.cpp
  cmd_trust.cpp trust_show.cpp
  cmd_evaluate.cpp evaluate_exits.cpp evaluate_page.cpp evaluate_targets.cpp
  add_exit.cpp cmd_train.cpp
  cmd_run.cpp
  cmd_fleet.cpp fleet_page.cpp fleet_print.cpp fleet_run_page.cpp fleet_status.cpp fleet_up.cpp task_notes.cpp
  local_fleet.cpp trial_nodes.cpp trial_report.cpp
  cmd_tiles.cpp tiles_report.cpp tiles_sources.cpp tiles_sources_report.cpp
  cmd_together.cpp together_cluster.cpp together_run.cpp
  cmd_compress.cpp compress_command.cpp compress_report.cpp
  new_head.cpp train_job.cpp train_sensor.cpp
  cmd_operator.cpp
  plan_private.cpp
  cmd_privacy.cpp privacy_command.cpp trainer_child.cpp
  cmd_place.cpp place_network.cpp
  site_options.cpp
  plan_overview.cpp)
target_link_libraries(tideline PRIVATE
  tideline_cli_run tideline_base tideline_codec tideline_platform tideline_tensor tideline_input tideline_model tideline_zoo
  tideline_cluster tideline_tiles tideline_transport tideline_engine tideline_profile tideline_plan tideline_measure tideline_cost
  tideline_planner tideline_client tideline_autoconfig tideline_sinks tideline_api tideline_explain tideline_node tideline_streams tideline_local
  tideline_schedule tideline_schedule_online tideline_schedule_extended tideline_schedule_measured tideline_schedule_queueing tideline_fleet tideline_tasks tideline_coordinator tideline_trial tideline_dashboard
  tideline_sim tideline_multiview tideline_reproduce tideline_report tideline_data tideline_evaluate tideline_train_exits tideline_train_job tideline_train_report tideline_train_transfer
  tideline_authority
  tideline_hub tideline_launch tideline_site tideline_watch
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
tideline_test(inspect_command_test SOURCES cmd_inspect_test.cpp DEPENDS tideline_model onnx_proto nlohmann_json::nlohmann_json LABEL e2e)
if(TIDELINE_TESTS)
  add_dependencies(inspect_command_test tideline)
endif()
