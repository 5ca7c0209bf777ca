# `local fleet --simulate`: the simulation of a trial.
tideline_library(sim_fleet ONCE
  SOURCES simulate_run.cpp
  DEPENDS tideline_sim tideline_trial
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(sim_fleet_test SOURCES simulate_run_test.cpp DEPENDS tideline_sim_fleet)
