# The state of each sensor's alarms: latched thresholds, silence and dead fields, their file, and the readings behind them.
tideline_library(alarms
  SOURCES alarm_file.cpp alarm_latch.cpp alarm_step.cpp reading_archive.cpp
  DEPENDS tideline_base tideline_output tideline_platform tideline_results tideline_series tideline_sinks
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(alarms_test SOURCES alarms_test.cpp DEPENDS tideline_alarms fmt::fmt nlohmann_json::nlohmann_json)
