tideline_library(tasks
  SOURCES array_feed.cpp camera_loads.cpp fleet_events.cpp fleet_models.cpp frame_pipe.cpp frame_profiles.cpp posted_frames.cpp posted_readings.cpp shared_frames.cpp task_feeds.cpp task_source.cpp
          video_levels.cpp
  DEPENDS tideline_adapt tideline_cascade tideline_fleet tideline_http tideline_camera tideline_api tideline_client tideline_deploy tideline_pipeline tideline_readings tideline_sound tideline_transport tideline_tensor
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(fleet_run_test SOURCES camera_loads_test.cpp frames_test.cpp shared_frames_test.cpp video_levels_test.cpp
              DEPENDS tideline_tasks tideline_image turbojpeg)
