# Which waiting request a node runs next, and which ones it gives up.
tideline_library(queue
  SOURCES run_queue.cpp run_times.cpp triage.cpp
  DEPENDS tideline_base)
tideline_test(queue_test
  SOURCES overload_simulation_test.cpp run_queue_test.cpp triage_test.cpp
  DEPENDS tideline_queue tideline_dispatch)
