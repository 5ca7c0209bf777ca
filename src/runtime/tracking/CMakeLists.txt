# The event step that tracks boxes and turns them into visits of zones.
tideline_library(tracking
  SOURCES assignment.cpp box_motion.cpp scene.cpp tracker.cpp tracking_step.cpp visit_journal.cpp
  DEPENDS tideline_base tideline_endpoints tideline_platform tideline_results tideline_sinks
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(tracking_test SOURCES tracking_test.cpp DEPENDS tideline_tracking nlohmann_json::nlohmann_json)
