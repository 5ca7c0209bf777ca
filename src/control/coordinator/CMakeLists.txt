# A fleet that is kept up: the coordinator, its state, its control.
tideline_library(coordinator
  SOURCES camera_gates.cpp control.cpp coordinator.cpp coordinator_adapt.cpp coordinator_control.cpp coordinator_costs.cpp coordinator_deploy.cpp coordinator_upload.cpp coordinator_news.cpp coordinator_plan.cpp coordinator_tiles.cpp
          coordinator_trial.cpp fallback_plan.cpp fleet_controller.cpp fleet_groups.cpp fleet_term.cpp fleet_view.cpp
          group_cameras.cpp group_news.cpp link_filter.cpp result_format.cpp retired_results.cpp
          latencies.cpp node_cameras.cpp node_watch.cpp plan_costs.cpp profile_refiner.cpp site_streams.cpp state_keys.cpp store.cpp stored_routes.cpp stream_sinks.cpp task_runner.cpp task_tally.cpp
          coordinator_reload.cpp held_model.cpp site_edit.cpp site_files.cpp site_probes.cpp task_traffic.cpp coordinator_review.cpp
          coordinator_routes.cpp route_terms.cpp shortfall_timer.cpp coordinator_budgets.cpp
  DEPENDS tideline_metrics tideline_multiview tideline_tasks tideline_fleet tideline_output tideline_api tideline_client tideline_transport tideline_platform tideline_base
  PRIVATE tideline_sound tideline_sqlite fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(fleet_up_test
  SOURCES control_test.cpp fleet_controller_test.cpp latencies_test.cpp node_watch_test.cpp store_test.cpp task_tally_test.cpp
          coordinator_test.cpp shortfall_timer_test.cpp site_streams_test.cpp task_traffic_test.cpp
  DEPENDS tideline_coordinator tideline_node tideline_platform tideline_zoo onnx_proto sqlite3 tideline_streams)
tideline_test(recovery_test
  SOURCES recovery_test.cpp
  DEPENDS tideline_coordinator tideline_platform tideline_zoo onnx_proto nlohmann_json::nlohmann_json)
