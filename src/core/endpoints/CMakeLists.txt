# Cameras, sensors and sinks as users write them: addresses, timeouts, sink settings.
tideline_library(endpoints ONCE
  SOURCES answer_sink.cpp camera_address.cpp hours.cpp http_address.cpp hwaccel.cpp reading_source.cpp source_health.cpp
          sink_options.cpp sink_scope.cpp timeouts.cpp zone.cpp
  DEPENDS tideline_base tideline_platform tideline_series
  PRIVATE tideline_http_client fmt::fmt nlohmann_json::nlohmann_json)
