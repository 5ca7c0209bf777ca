tideline_library(schedule_queueing
  SOURCES certify.cpp checker.cpp reduction.cpp result_file.cpp wait.cpp
  DEPENDS tideline_schedule tideline_schedule_extended
  PRIVATE nlohmann_json::nlohmann_json fmt::fmt)
tideline_test(schedule_queueing_test SOURCES queueing_test.cpp wait_test.cpp DEPENDS tideline_schedule_queueing tideline_schedule_online tideline_sim)
