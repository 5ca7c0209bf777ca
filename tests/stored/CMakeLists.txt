# Files that earlier programs wrote, read by this one.
tideline_test(stored_test SOURCES stored_test.cpp
              DEPENDS tideline_cluster tideline_fleet tideline_coordinator tideline_model tideline_node tideline_plan tideline_planner
                      tideline_platform tideline_profile tideline_schedule tideline_schedule_extended tideline_schedule_online
                      tideline_schedule_queueing tideline_api tideline_streams tideline_train_job tideline_train_run
                      nlohmann_json::nlohmann_json)
tideline_test(stored_sites_test SOURCES sites_sample_test.cpp DEPENDS tideline_multisite)
tideline_python_test(stored_exits_test exits_test.py LABEL compat TRAINING_CLASSES Checkpoint)
tideline_python_test(stored_labels_test labels_test.py LABEL compat)
tideline_python_test(stored_mqtt_spool_test mqtt_spool_sample_test.py LABEL compat PROPERTIES RESOURCE_LOCK stored_mqtt_spool)
tideline_python_test(stored_site_trust_test site_trust_sample_test.py LABEL compat)
tideline_python_test(stored_alarm_site_test alarm_site_sample_test.py LABEL compat)
tideline_python_test(stored_account_trust_test account_trust_sample_test.py LABEL compat)
tideline_python_test(stored_phone_site_test phone_site_sample_test.py LABEL compat)
tideline_python_test(stored_sensor_model_test sensor_model_sample_test.py LABEL compat TRAINING_CLASSES Training)
tideline_python_test(stored_latin1_site_test latin1_site_sample_test.py LABEL compat)
tideline_python_test(stored_fetched_model_test fetched_model_sample_test.py LABEL compat)
if(TIDELINE_CAMERAS)
  tideline_python_test(stored_edited_site_test edited_site_sample_test.py LABEL compat)
  tideline_python_test(stored_model_versions_test model_versions_sample_test.py LABEL compat)
  tideline_python_test(stored_node_alarms_test node_alarms_sample_test.py LABEL compat)
  tideline_python_test(stored_node_budget_test node_budget_sample_test.py LABEL compat)
  tideline_python_test(stored_whole_site_test whole_site_sample_test.py LABEL compat)
  tideline_python_test(stored_node_filter_test node_filter_sample_test.py LABEL compat)
  tideline_python_test(stored_server_site_test server_site_sample_test.py LABEL compat)
  tideline_python_test(stored_node_failures_test node_failures_sample_test.py LABEL compat)
  # The classes of each script share the address that its sample was written with.
  tideline_python_test(stored_site_test site_test.py LABEL compat PROPERTIES RESOURCE_LOCK stored_site)
  tideline_python_test(stored_release_test release_test.py LABEL compat PROPERTIES RESOURCE_LOCK stored_release)
  tideline_python_test(stored_task_program_test task_program_test.py LABEL compat)
  tideline_python_test(stored_node_hedging_test node_hedging_sample_test.py LABEL compat)
  tideline_python_test(stored_node_routes_test node_routes_sample_test.py LABEL compat)
  tideline_python_test(stored_node_tiles_test node_tiles_sample_test.py LABEL compat)
endif()
