tideline_library(cores SOURCES elastic_session.cpp occupancy.cpp thread_choice.cpp
  DEPENDS tideline_engine tideline_platform PRIVATE fmt::fmt)
tideline_test(cores_test SOURCES elastic_session_test.cpp thread_choice_test.cpp DEPENDS tideline_cores)
