# A second model on the crops of a detector.
tideline_library(cascade
  SOURCES cascade.cpp cascade_executor.cpp crop.cpp crop_feed.cpp
  DEPENDS tideline_base tideline_endpoints tideline_events tideline_executors tideline_image tideline_load tideline_platform
          tideline_pipeline tideline_results
  PRIVATE tideline_camera fmt::fmt)
tideline_test(cascade_test SOURCES crop_test.cpp DEPENDS tideline_cascade)
