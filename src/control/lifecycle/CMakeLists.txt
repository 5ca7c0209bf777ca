# The life cycle of a model in a service: load, try, swap, keep, retry.
tideline_library(lifecycle
  SOURCES kept_version.cpp model_slot.cpp reach_nodes.cpp
  DEPENDS tideline_access tideline_base tideline_choose tideline_client tideline_load tideline_model tideline_platform tideline_task tideline_transport
          tideline_trust
  PRIVATE tideline_authority fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(model_slot_test SOURCES model_slot_test.cpp DEPENDS tideline_lifecycle)
