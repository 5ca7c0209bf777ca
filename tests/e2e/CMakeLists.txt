# The real binary, as a person or a script starts it.
tideline_test(e2e_command_test LABEL e2e
              SOURCES answer_test.cpp arguments_test.cpp calibrate_cli_test.cpp cameras_test.cpp codec_cli_test.cpp
                      coordinator_test.cpp deadline_cli_test.cpp embed_test.cpp evaluate_test.cpp exits_cli_test.cpp fleet_answers_test.cpp
                      fleet_test.cpp gates_cli_test.cpp init_cli_test.cpp inspect_cli_test.cpp node_cameras_test.cpp plan_cli_test.cpp recorders_test.cpp
                      run_answers_test.cpp run_cli_test.cpp run_page_test.cpp schedule_test.cpp site_profiles_test.cpp
                      tiles_cli_test.cpp together_cli_test.cpp zoo_test.cpp
              DEPENDS tideline_coordinator tideline_planner tideline_platform tideline_profile tideline_tensor tideline_zoo onnx_proto
                      nlohmann_json::nlohmann_json turbojpeg)
add_dependencies(e2e_command_test tideline tideline_api tideline_local)
if(TIDELINE_CAMERAS)
  add_dependencies(e2e_command_test tideline-camera)
endif()
set_target_properties(e2e_command_test PROPERTIES UNITY_BUILD_BATCH_SIZE 4)
# Every output format from `init` to a fleet.
tideline_test(e2e_formats_test LABEL e2e SOURCES formats_test.cpp
              DEPENDS tideline_model tideline_tensor onnx_proto nlohmann_json::nlohmann_json turbojpeg)
add_dependencies(e2e_formats_test tideline)
# Clusters of real nodes, used through the library.
tideline_test(e2e_cluster_test LABEL e2e QUICK SOURCES cluster_test.cpp local_test.cpp telemetry_test.cpp
              DEPENDS tideline_engine tideline_local tideline_node tideline_api tideline_transport tideline_zoo onnxruntime)
add_dependencies(e2e_cluster_test tideline)
if(TIDELINE_TRAIN)
  tideline_test(e2e_train_test LABEL e2e
    SOURCES filter_model_test.cpp train_cli_test.cpp train_cluster_test.cpp train_images_test.cpp train_paced_test.cpp
            train_servers_test.cpp train_stages_test.cpp train_stored_test.cpp trained_exits_test.cpp
    DEPENDS tideline_model tideline_platform tideline_tensor tideline_wire onnx_proto nlohmann_json::nlohmann_json turbojpeg
            tideline_engine)
  add_dependencies(e2e_train_test tideline tideline-train)
  tideline_python_test(train_trust_test train_trust_test.py)
  tideline_python_test(train_namespaces_test train_namespaces_test.py)
  tideline_python_test(train_series_test train_series_test.py)
  tideline_python_test(train_dense_test train_dense_test.py)
  tideline_python_test(new_head_test new_head_test.py)
  tideline_python_test(train_photos_test train_photos_test.py)
endif()
tideline_python_test(config_files_test config_files_test.py)
tideline_python_test(doctor_test doctor_test.py)
tideline_python_test(help_test help_test.py)
tideline_python_test(log_level_test log_level_test.py)
tideline_python_test(identity_quotas_test identity_quotas_test.py)
tideline_python_test(tls_nodes_test tls_nodes_test.py)
tideline_python_test(local_start_test local_start_test.py)
tideline_python_test(run_adapt_test run_adapt_test.py)
tideline_python_test(shared_server_test shared_server_test.py)
tideline_python_test(slowdown_profile_test slowdown_profile_test.py)
tideline_python_test(workers_test workers_test.py)
if(TIDELINE_CAMERAS)
  tideline_python_test(fleet_routes_test fleet_routes_test.py)
  tideline_python_test(fleet_arrivals_test fleet_arrivals_test.py)
  tideline_python_test(monthly_budget_test monthly_budget_test.py)
  tideline_python_test(fleet_costs_test fleet_costs_test.py)
  tideline_python_test(fleet_tiles_test fleet_tiles_test.py)
  tideline_python_test(fleet_adapt_test fleet_adapt_test.py)
  tideline_python_test(fleet_reload_test fleet_reload_test.py LABEL e2e sanitize)
  tideline_python_test(model_update_test model_update_test.py)
  tideline_python_test(node_sinks_test node_sinks_test.py)
  tideline_python_test(scaled_frames_test scaled_frames_test.py)
  tideline_python_test(watch_test watch_test.py)
  tideline_python_test(site_folder_test site_folder_test.py)
  tideline_python_test(site_secrets_test site_secrets_test.py)
  tideline_python_test(mixed_site_test mixed_site_test.py)
  tideline_python_test(small_board_test small_board_test.py)
  tideline_python_test(fail_over_test fail_over_test.py)
endif()
if(TIDELINE_CAMERAS)
  tideline_python_test(local_fleet_test local_fleet_test.py)
  tideline_python_test(scaled_video_test scaled_video_test.py)
  tideline_python_test(loss_budget_test loss_budget_test.py)
endif()
tideline_python_test(cascade_budget_test cascade_budget_test.py)
tideline_python_test(jpeg_codec_test jpeg_codec_test.py)
tideline_python_test(multiview_test multiview_test.py)
tideline_python_test(neurons_e2e_test neurons_test.py)
tideline_python_test(tiled_plans_test tiled_plans_test.py)
tideline_python_test(work_stealing_test work_stealing_test.py)
tideline_python_test(place_test place_test.py)
