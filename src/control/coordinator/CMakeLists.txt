# A running fleet: the coordinator and its parts (fleet_parts.h), and what they are built from.
tideline_library(coordinator
  SOURCES coordinator.cpp fleet_parts.cpp supervisor.cpp
          wanted/task_options.cpp wanted/reload.cpp wanted/removal.cpp wanted/submission.cpp wanted/task_edit.cpp
          wanted/wanted_fleet.cpp
          observed/basis.cpp observed/data_budget.cpp observed/link_meter.cpp observed/month_file.cpp
          observed/fleet_costs.cpp observed/rate_monitor.cpp observed/site_facts.cpp observed/site_health.cpp observed/site_speed.cpp
          observed/slow_nodes.cpp observed/starvation.cpp
          planning/fleet_planner.cpp planning/online_admission.cpp planning/plan_log.cpp planning/plan_review.cpp
          planning/task_places.cpp planning/unavailable_nodes.cpp
          planning/important_tasks.cpp planning/plan_gain.cpp planning/task_cuts.cpp
          tasks/task_deployer.cpp tasks/task_io.cpp tasks/task_lifecycle.cpp tasks/task_refusals.cpp tasks/task_uploads.cpp
          status/make_view.cpp status/state_keeper.cpp status/status_board.cpp
          camera_gates.cpp client_pool.cpp control.cpp cut_uploads.cpp fallback_plan.cpp fleet_groups.cpp fleet_term.cpp fleet_view.cpp
          group_cameras.cpp group_news.cpp result_format.cpp retired_results.cpp status_poll.cpp
          latencies.cpp node_cameras.cpp node_watch.cpp plan_costs.cpp profile_refiner.cpp site_streams.cpp state_keys.cpp store.cpp stored_routes.cpp stream_sinks.cpp task_runner.cpp task_tally.cpp
          held_model.cpp site_edit.cpp site_files.cpp site_probes.cpp task_traffic.cpp route_terms.cpp scaled_profiles.cpp
  DEPENDS tideline_metrics tideline_multiview tideline_tasks tideline_fleet tideline_output tideline_api tideline_client tideline_transport tideline_platform tideline_base
  PRIVATE tideline_sound tideline_sqlite fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(fleet_up_test
  SOURCES control_test.cpp observed/basis_test.cpp latencies_test.cpp node_watch_test.cpp store_test.cpp task_tally_test.cpp
          client_pool_test.cpp coordinator_test.cpp site_streams_test.cpp task_traffic_test.cpp planning/plan_gain_test.cpp
  DEPENDS tideline_coordinator tideline_node tideline_platform tideline_zoo onnx_proto sqlite3 tideline_streams)
tideline_test(recovery_test
  SOURCES recovery_test.cpp
  DEPENDS tideline_coordinator tideline_node tideline_platform tideline_zoo onnx_proto nlohmann_json::nlohmann_json)
tideline_test(coordinator_parts_test
  SOURCES observed/link_meter_test.cpp observed/observed_test.cpp planning/fleet_planner_test.cpp status/status_test.cpp
          tasks/task_deployer_test.cpp tasks/task_lifecycle_test.cpp wanted/task_options_test.cpp wanted/requests_test.cpp
          planning/online_admission_test.cpp
  DEPENDS tideline_coordinator tideline_platform tideline_zoo onnx_proto nlohmann_json::nlohmann_json)
