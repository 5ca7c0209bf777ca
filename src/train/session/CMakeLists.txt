if(NOT TIDELINE_TRAIN)
  return()
endif()
tideline_library(train_session ONCE
  SOURCES conduct.cpp serve.cpp
  DEPENDS tideline_base tideline_train_hire tideline_train_job tideline_train_report tideline_train_run
  PRIVATE tideline_cluster tideline_engine tideline_model tideline_platform tideline_data tideline_evaluate
          tideline_train_learn tideline_transport fmt::fmt)
