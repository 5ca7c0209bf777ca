# Many sites and one server: their reports, the overview, and the rollout of model versions.
tideline_library(multisite ONCE
  SOURCES download.cpp download_pace.cpp follower.cpp joining.cpp membership.cpp messages.cpp overrides.cpp overview.cpp
          rollout.cpp server.cpp site_report.cpp site_table.cpp spot_checks.cpp trial.cpp version_switch.cpp versions.cpp
  DEPENDS tideline_authority tideline_base tideline_coordinator tideline_metrics tideline_platform tideline_site
  PRIVATE tideline_api tideline_load tideline_version tideline_watch tideline_yaml_edit fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(multisite_test SOURCES download_pace_test.cpp messages_test.cpp overrides_test.cpp site_table_test.cpp trial_test.cpp
              DEPENDS tideline_multisite nlohmann_json::nlohmann_json)
