tideline_library(tasks ONCE
  SOURCES fleet_events.cpp frame_pipe.cpp posted_frames.cpp run_fleet.cpp shared_frames.cpp simulate_run.cpp task_feeds.cpp task_log.cpp task_source.cpp
  DEPENDS tideline_fleet tideline_http tideline_camera tideline_api tideline_client tideline_deploy tideline_pipeline tideline_transport tideline_tensor tideline_sim
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(fleet_run_test SOURCES frames_test.cpp shared_frames_test.cpp simulate_run_test.cpp task_log_test.cpp
              DEPENDS tideline_tasks tideline_image turbojpeg)
