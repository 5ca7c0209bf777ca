# Fog placement: stream operators on nodes, paths under several constraints, and sites for fog nodes.
tideline_library(placement LOOPS
  SOURCES annealing.cpp application.cpp audit.cpp cbc.cpp constrained_path.cpp exact.cpp fog_sites.cpp network.cpp place.cpp
          placed_fleet.cpp problem.cpp relaxation.cpp search_state.cpp
  DEPENDS tideline_base tideline_cluster
  PRIVATE tideline_platform fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(placement_test SOURCES placement_test.cpp DEPENDS tideline_placement)
