# `tideline watch`: a site made from a command line, its default detector, and a rate that its machines sustain.
tideline_library(watch ONCE
  SOURCES model_choice.cpp pace.cpp secrets.cpp site.cpp site_store.cpp supervisor.cpp
  DEPENDS tideline_autoconfig tideline_base tideline_coordinator tideline_endpoints tideline_fleet tideline_platform tideline_site
  PRIVATE tideline_hub fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(watch_site_test SOURCES site_test.cpp supervisor_test.cpp DEPENDS tideline_watch)
