# The ways to run one request.
tideline_library(executors
  SOURCES cut_executor.cpp divided_executor.cpp divided_layer.cpp executor.cpp hosted_private.cpp hosted_tiles.cpp
          local_executor.cpp neuron_executor.cpp private_executor.cpp stateful_executor.cpp
          strip_executor.cpp tile_executor.cpp tiling_executor.cpp tiling_node.cpp
  DEPENDS tideline_cores tideline_base tideline_choose tideline_client tideline_engine tideline_health tideline_load tideline_neurons tideline_plan
          tideline_planner tideline_platform tideline_private_model tideline_private_plan tideline_profile tideline_tiles
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
