# The life cycle of a model in `serve` and `detector`: load, check, swap, retry.
tideline_library(lifecycle
  SOURCES model_slot.cpp reach_nodes.cpp
  DEPENDS tideline_access tideline_base tideline_choose tideline_client tideline_model tideline_platform tideline_task tideline_transport
          tideline_trust
  PRIVATE fmt::fmt)
tideline_test(model_slot_test SOURCES model_slot_test.cpp DEPENDS tideline_lifecycle)
