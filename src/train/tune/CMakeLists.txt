if(NOT TIDELINE_TRAIN)
  return()
endif()
tideline_library(train_tune
  SOURCES objective.cpp rate.cpp squared_error.cpp teacher.cpp tuner.cpp
  DEPENDS tideline_base tideline_compress tideline_data tideline_train_engine tideline_train_strategy
  PRIVATE fmt::fmt)
# As one test: each start loads libtorch for half a second.
tideline_test(train_tune_test WHOLE REST SOURCES tuner_test.cpp DEPENDS tideline_train_tune)
