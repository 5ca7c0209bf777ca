# Sources of frames, and the request loop.
tideline_library(pipeline ONCE
  SOURCES live_input.cpp stream.cpp
  DEPENDS tideline_base tideline_camera tideline_client tideline_image tideline_load tideline_platform
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(pipeline_test
  SOURCES stream_test.cpp
  DEPENDS tideline_pipeline nlohmann_json::nlohmann_json)
