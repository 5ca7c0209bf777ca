# Files that earlier programs wrote, read by this one.
tideline_test(stored_test SOURCES stored_test.cpp
              DEPENDS tideline_cluster tideline_fleet tideline_coordinator tideline_model tideline_node tideline_plan tideline_planner
                      tideline_platform tideline_profile tideline_schedule tideline_schedule_extended tideline_schedule_online
                      tideline_schedule_queueing tideline_api tideline_streams tideline_train_job tideline_train_run
                      nlohmann_json::nlohmann_json)
tideline_python_test(stored_results_test exits_test.py ARGUMENTS Results)
# That Python has onnxruntime.
add_test(NAME stored_labels_test COMMAND "${TIDELINE_THIRD_PARTY}/tritonclient/bin/python" -B -u "${CMAKE_CURRENT_SOURCE_DIR}/labels_test.py")
set_tests_properties(stored_labels_test PROPERTIES LABELS e2e TIMEOUT 600 ENVIRONMENT "${tideline_test_environment}")
if(TIDELINE_TRAIN)
  tideline_python_test(stored_checkpoint_test exits_test.py ARGUMENTS Checkpoint)
endif()
if(TIDELINE_CAMERAS)
  tideline_python_test(stored_site_test site_test.py)
  tideline_python_test(stored_release_test release_test.py)
  tideline_python_test(stored_task_program_test task_program_test.py)
  tideline_python_test(stored_node_hedging_test node_hedging_sample_test.py)
  tideline_python_test(stored_node_routes_test node_routes_sample_test.py)
  tideline_python_test(stored_node_tiles_test node_tiles_sample_test.py)
endif()
