tideline_library(train_hire ONCE
  SOURCES hire.cpp paced.cpp
  DEPENDS tideline_base tideline_cluster tideline_platform tideline_train_job tideline_train_protocol tideline_transport
          tideline_wire
  PRIVATE tideline_train_run fmt::fmt)
tideline_test(train_hire_test SOURCES hire_test.cpp paced_test.cpp DEPENDS tideline_train_hire tideline_train_strategy)
