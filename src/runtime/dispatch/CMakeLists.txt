# Decides for each frame on which route it runs, and when.
tideline_library(dispatch
  SOURCES cut_ladder.cpp dispatch_cuts.cpp dispatch_executor.cpp dispatch_hub.cpp dispatcher.cpp lanes.cpp loss_account.cpp
          monthly_pace.cpp route_set.cpp route_state.cpp
  DEPENDS tideline_base tideline_executors tideline_platform
  PRIVATE fmt::fmt)
tideline_test(dispatch_test
  SOURCES cut_ladder_test.cpp dispatch_executor_test.cpp dispatcher_test.cpp month_simulation_test.cpp replay_test.cpp
          route_set_test.cpp site_simulation_test.cpp
  DEPENDS tideline_dispatch)
