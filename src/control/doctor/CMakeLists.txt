# `tideline doctor`: checks a running cluster against its file.
tideline_library(doctor ONCE
  SOURCES certificates.cpp doctor.cpp hosts.cpp links.cpp reachability.cpp
  DEPENDS tideline_api tideline_base tideline_client tideline_cluster tideline_health tideline_platform tideline_transport
          tideline_trust tideline_wire
  PRIVATE tideline_version fmt::fmt)
