# `tideline watch`: the files of a one-node site, made from a command line, and a rate that the machine sustains.
tideline_library(watch ONCE
  SOURCES pace.cpp secrets.cpp site.cpp supervisor.cpp
  DEPENDS tideline_base tideline_coordinator tideline_endpoints tideline_fleet tideline_platform
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(watch_site_test SOURCES site_test.cpp supervisor_test.cpp DEPENDS tideline_watch)
