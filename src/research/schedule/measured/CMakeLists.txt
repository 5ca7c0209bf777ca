tideline_library(schedule_measured ONCE
  SOURCES from_profiles.cpp
  DEPENDS tideline_schedule tideline_profile tideline_cluster
  PRIVATE fmt::fmt)
tideline_test(schedule_measured_test SOURCES from_profiles_test.cpp DEPENDS tideline_schedule_measured)
