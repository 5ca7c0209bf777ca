# Frigate's `zmq` detector. The protocol is a library of its own, so that its fuzz target needs no engine.
tideline_library(frigate_protocol
  SOURCES frame.cpp protocol.cpp
  DEPENDS tideline_base tideline_image tideline_results tideline_tensor
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_library(frigate
  SOURCES detector.cpp detector_cache.cpp model_folder.cpp model_setup.cpp model_types.cpp offload.cpp reply_server.cpp service.cpp
  DEPENDS tideline_frigate_protocol tideline_api tideline_autoconfig tideline_events tideline_metrics tideline_model tideline_platform
          tideline_lifecycle
  PRIVATE tideline_authority tideline_load zmq fmt::fmt nlohmann_json::nlohmann_json)
