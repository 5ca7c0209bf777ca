# `local fleet`: a coordinator with a fixed plan and a time limit, and the simulation of the same run.
tideline_library(trial ONCE
  SOURCES lone_requests.cpp run_trial.cpp simulate_run.cpp stretched.cpp
  DEPENDS tideline_coordinator tideline_tasks tideline_fleet tideline_sim tideline_transport tideline_platform tideline_base
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(trial_test SOURCES simulate_run_test.cpp stretched_test.cpp DEPENDS tideline_trial)
