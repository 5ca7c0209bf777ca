# `local fleet`: a coordinator with a fixed plan and a time limit.
tideline_library(trial ONCE
  SOURCES lone_requests.cpp run_trial.cpp stretched.cpp trial_director.cpp
  DEPENDS tideline_coordinator tideline_tasks tideline_fleet tideline_transport tideline_platform tideline_base
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(trial_test SOURCES stretched_test.cpp trial_director_test.cpp
  DEPENDS tideline_trial tideline_zoo onnx_proto nlohmann_json::nlohmann_json)
