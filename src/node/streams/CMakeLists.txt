# Streams that a node keeps up by itself: its cameras, answered under plans that it was given, and the answers until they are fetched.
tideline_library(streams
  SOURCES camera_pictures.cpp camera_stream.cpp cameras_file.cpp loss_marks.cpp moment_source.cpp node_sinks.cpp
          sinks_file.cpp stream_file.cpp feed_lease.cpp node_feeds.cpp stream_store.cpp streams.cpp video_decoders.cpp
  DEPENDS tideline_deploy tideline_readings tideline_sound tideline_camera tideline_client tideline_cluster tideline_endpoints tideline_events tideline_sinks tideline_executors tideline_gating tideline_pipeline tideline_node tideline_output tideline_transport tideline_wire tideline_platform tideline_base
  PRIVATE tideline_sqlite fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(streams_test
  SOURCES camera_pictures_test.cpp cameras_file_test.cpp feed_lease_test.cpp moment_source_test.cpp node_sinks_test.cpp stream_store_test.cpp
          streams_test.cpp stream_owners_test.cpp
  DEPENDS tideline_streams tideline_sqlite tideline_image tideline_api tideline_zoo onnx_proto)
