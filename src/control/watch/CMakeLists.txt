# `tideline watch`: a site made from a command line, edits of such a site, and its default detector.
tideline_library(watch ONCE
  SOURCES change_reports.cpp detector_size.cpp edit_check.cpp ending.cpp fleet_text.cpp handed_files.cpp model_choice.cpp pace.cpp
          secrets.cpp sink_edits.cpp site.cpp site_editor.cpp site_import.cpp site_store.cpp stored_site.cpp task_edits.cpp
          phone_access.cpp previous_model.cpp sink_tasks.cpp
  DEPENDS tideline_autoconfig tideline_base tideline_coordinator tideline_endpoints tideline_fleet tideline_platform tideline_site
  PRIVATE tideline_camera tideline_http tideline_hub tideline_image tideline_launch tideline_load tideline_yaml_edit fmt::fmt
          nlohmann_json::nlohmann_json)
tideline_test(watch_site_test SOURCES detector_size_test.cpp site_editor_test.cpp site_test.cpp DEPENDS tideline_watch)
