# One page for a site. Its files are part of the program, so that nothing is looked for when it runs.
set(page_files index.html page.css page.js state.js dom.js map.js tasks.js answers.js events.js sinks.js visits.js
               commands.js monthly.js advice.js sensors.js sites.js views.js zones.js what_if.js icon.svg)
list(TRANSFORM page_files PREPEND "${CMAKE_CURRENT_SOURCE_DIR}/files/" OUTPUT_VARIABLE page_paths)
string(REPLACE ";" " " page_names "${page_files}")
set(page_source "${CMAKE_CURRENT_BINARY_DIR}/page_files.cpp")
add_custom_command(OUTPUT "${page_source}" VERBATIM
                   COMMAND "${CMAKE_COMMAND}" "-DOUT=${page_source}" "-DFOLDER=${CMAKE_CURRENT_SOURCE_DIR}/files"
                           "-DFILES=${page_names}" -P "${CMAKE_CURRENT_SOURCE_DIR}/embed.cmake"
                   DEPENDS ${page_paths} embed.cmake)
tideline_library(dashboard
  SOURCES fleet_metrics.cpp guard.cpp newest_answers.cpp past.cpp patch.cpp sensor_board.cpp sensor_history.cpp sensor_record.cpp
          site_json.cpp site_page.cpp visit_history.cpp visit_routes.cpp visit_store.cpp what_if.cpp zone_edit.cpp
          accepted_list.cpp page_editor.cpp "${page_source}"
  DEPENDS tideline_coordinator tideline_tasks tideline_fleet tideline_http tideline_sinks tideline_cluster tideline_platform
          tideline_base
  PRIVATE tideline_site tideline_sqlite tideline_yaml_edit fmt::fmt nlohmann_json::nlohmann_json)
# It changes more often than the rest.
set_source_files_properties("${page_source}" PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
tideline_test(page_test SOURCES parts_test.cpp sensor_board_test.cpp site_page_test.cpp visit_history_test.cpp zone_edit_test.cpp
              DEPENDS tideline_dashboard tideline_platform nlohmann_json::nlohmann_json)
