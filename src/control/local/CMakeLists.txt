tideline_library(local ONCE
  SOURCES local_cluster.cpp namespaces.cpp trace.cpp trace_player.cpp
  DEPENDS tideline_cluster tideline_platform tideline_base)
tideline_test(trace_test SOURCES trace_test.cpp DEPENDS tideline_local)
