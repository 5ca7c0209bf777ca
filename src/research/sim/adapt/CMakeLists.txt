# `simulate-cluster`: the controller of runtime/adapt in virtual time.
tideline_library(sim_adapt
  SOURCES scenario.cpp simulator.cpp
  DEPENDS tideline_adapt
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(sim_adapt_test SOURCES simulator_test.cpp DEPENDS tideline_sim_adapt nlohmann_json::nlohmann_json)
