# Sensor readings from MQTT brokers, files and commands, as feeds of windows.
tideline_library(readings
  SOURCES broker_reader.cpp command_reader.cpp field_topics.cpp reading_feed.cpp reading_feeds.cpp stored_windows.cpp watched_feed.cpp
  DEPENDS tideline_base tideline_endpoints tideline_load tideline_pipeline tideline_platform tideline_series tideline_sinks
  PRIVATE fmt::fmt protobuf::libprotobuf)
target_include_directories(tideline_readings SYSTEM PRIVATE "${CMAKE_CURRENT_BINARY_DIR}/../pipeline")
tideline_test(readings_test SOURCES command_reader_test.cpp stored_readings_test.cpp DEPENDS tideline_readings)
