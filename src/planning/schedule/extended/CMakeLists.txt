tideline_library(schedule_extended
  SOURCES certify.cpp checker.cpp grants_file.cpp reduction.cpp result_file.cpp
  DEPENDS tideline_schedule
  PRIVATE nlohmann_json::nlohmann_json fmt::fmt)
tideline_test(schedule_extended_test SOURCES extended_test.cpp DEPENDS tideline_schedule_extended tideline_schedule_online)
