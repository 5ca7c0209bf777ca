# `tideline doctor`: checks a running cluster against its file, and the models, sources and sinks of a fleet.
tideline_library(doctor ONCE
  SOURCES certificates.cpp doctor.cpp fleet_limits.cpp hosts.cpp links.cpp reachability.cpp site_checks.cpp
  DEPENDS tideline_access tideline_api tideline_base tideline_client tideline_cluster tideline_health tideline_platform tideline_transport
          tideline_fleet tideline_trust tideline_wire
  PRIVATE tideline_coordinator tideline_hub tideline_launch tideline_readings tideline_site tideline_sound tideline_tasks tideline_version tideline_watch fmt::fmt
          nlohmann_json::nlohmann_json)
