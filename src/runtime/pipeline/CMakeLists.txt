# Sources of frames, and the request loop.
tideline_library(pipeline
  SOURCES camera_feed.cpp command_output.cpp input_spool.cpp kept_feeds.cpp kept_states.cpp live_input.cpp live_source.cpp
          log_file.cpp pipeline.cpp queue_feed.cpp retrying_feed.cpp scaled_input.cpp source.cpp stored_feed.cpp stream.cpp
          video_forwarder.cpp
  DEPENDS tideline_base tideline_camera tideline_executors tideline_gates tideline_image tideline_load tideline_platform
          tideline_series
  PRIVATE tideline_sinks tideline_sqlite tideline_wire fmt::fmt nlohmann_json::nlohmann_json)
tideline_proto(pipeline input)
tideline_test(pipeline_test
  SOURCES live_source_test.cpp pipeline_test.cpp queue_feed_test.cpp retrying_feed_test.cpp stream_test.cpp video_forwarder_test.cpp
  DEPENDS tideline_pipeline nlohmann_json::nlohmann_json)
