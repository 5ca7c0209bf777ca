# The ways to run one request.
tideline_library(executors ONCE
  SOURCES cut_executor.cpp deadline_executor.cpp executor.cpp strip_model.cpp tiled_model.cpp tiling_executor.cpp
  DEPENDS tideline_base tideline_choose tideline_client tideline_engine tideline_health tideline_load tideline_plan
          tideline_planner tideline_platform tideline_profile tideline_tiles
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
