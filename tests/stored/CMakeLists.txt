# Files that earlier programs wrote, read by this one.
tideline_test(stored_test SOURCES stored_test.cpp
              DEPENDS tideline_cluster tideline_fleet tideline_fleet_up tideline_model tideline_node tideline_plan tideline_planner
                      tideline_platform tideline_profile tideline_schedule tideline_schedule_extended tideline_schedule_online
                      tideline_schedule_queueing tideline_train_job tideline_train_run nlohmann_json::nlohmann_json)
if(TIDELINE_CAMERAS)
  tideline_python_test(stored_site_test site_test.py)
endif()
