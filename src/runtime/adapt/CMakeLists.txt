# Re-planning and fail-over: the controller, and the executor that follows it.
tideline_library(adapt
  SOURCES adaptive_executor.cpp conditions.cpp controller.cpp deadline_executor.cpp model_replanner.cpp
          ranked_plans.cpp route_cuts.cpp route_offers.cpp
  DEPENDS tideline_base tideline_choose tideline_client tideline_cluster tideline_dispatch tideline_executors tideline_health
          tideline_planner tideline_platform
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(adapt_test
  SOURCES controller_test.cpp
  DEPENDS tideline_adapt nlohmann_json::nlohmann_json)
