# From a fleet file to a coordinator: models, profiles and reloads.
tideline_library(launch ONCE
  SOURCES fleet_budgets.cpp fleet_devices.cpp fleet_load.cpp fleet_private.cpp fleet_profiles.cpp fleet_reload.cpp
          fleet_update.cpp
  DEPENDS tideline_api tideline_coordinator tideline_fleet tideline_hub tideline_tasks
  PRIVATE tideline_lifecycle fmt::fmt nlohmann_json::nlohmann_json)
