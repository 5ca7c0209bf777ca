tideline_library(train_pipeline
  SOURCES partition.cpp schedule.cpp
  DEPENDS tideline_base
  PRIVATE fmt::fmt)
tideline_test(train_pipeline_test SOURCES partition_test.cpp schedule_test.cpp DEPENDS tideline_train_pipeline tideline_planner)
if(TIDELINE_TRAIN)
  tideline_test(train_pipeline_nets_test WHOLE REST SOURCES orders_on_nets_test.cpp
                DEPENDS tideline_train_pipeline tideline_data tideline_train_engine tideline_zoo)
endif()
