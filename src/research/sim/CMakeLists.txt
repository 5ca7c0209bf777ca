tideline_library(sim
  SOURCES edge_queues.cpp site_queues.cpp
  DEPENDS tideline_schedule
  PRIVATE fmt::fmt)
tideline_test(sim_test SOURCES edge_queues_test.cpp load_test.cpp site_queues_test.cpp DEPENDS tideline_sim tideline_schedule_extended tideline_planner)
