# `tideline serve`: a folder of models behind the Open Inference Protocol.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS openapi.json)
file(READ openapi.json openapi)
set(embedded_source "${CMAKE_CURRENT_BINARY_DIR}/embedded.cpp")
configure_file(embedded.cpp.in "${embedded_source}" @ONLY)
tideline_library(serve
  SOURCES inference_service.cpp repository.cpp request_queue.cpp route_forecast.cpp served_model.cpp triton_config.cpp
          "${embedded_source}"
  DEPENDS tideline_api tideline_base tideline_events tideline_http tideline_image tideline_kserve tideline_metrics tideline_platform
          tideline_health tideline_lifecycle tideline_results tideline_trust
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_proto(serve triton_config)
tideline_test(serve_queue_test SOURCES request_queue_test.cpp route_forecast_test.cpp DEPENDS tideline_serve)
