# What a client observes of links and nodes.
tideline_library(health
  SOURCES change_points.cpp health_monitor.cpp link_prober.cpp measured_load.cpp survey.cpp
  DEPENDS tideline_base tideline_client tideline_cluster tideline_platform tideline_transport tideline_trust tideline_wire
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(health_test
  SOURCES change_points_test.cpp health_monitor_test.cpp
  DEPENDS tideline_health nlohmann_json::nlohmann_json)
