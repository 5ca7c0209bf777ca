# From results to events.
tideline_library(events ONCE
  SOURCES event_teller.cpp saved_answers.cpp
  DEPENDS tideline_base tideline_client tideline_gating tideline_load tideline_platform tideline_sinks tideline_tensor
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(events_test
  SOURCES saved_answers_test.cpp
  DEPENDS tideline_events nlohmann_json::nlohmann_json)
