tideline_library(plan
  SOURCES deliver.cpp image_cuts.cpp lower.cpp plan.cpp tiling.cpp verify.cpp
  DEPENDS tideline_base tideline_cluster tideline_codec tideline_model
  PRIVATE nlohmann_json::nlohmann_json)
tideline_test(plan_test SOURCES plan_test.cpp program_test.cpp DEPENDS tideline_plan)
