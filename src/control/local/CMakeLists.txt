tideline_library(local ONCE SOURCES local_cluster.cpp namespaces.cpp DEPENDS tideline_cluster tideline_platform tideline_base)
