# Programs of earlier releases and today's work together in any mix.
tideline_test(releases_test LABEL compat
              SOURCES groups_test.cpp mixes_test.cpp release_9ef209c.cpp release_9ef209c_test.cpp released_program.cpp status_cli_test.cpp
              DEPENDS tideline_node tideline_streams tideline_multiview tideline_api tideline_zoo nlohmann_json::nlohmann_json)
if(TARGET releases_test)
  target_include_directories(releases_test PRIVATE "${PROJECT_SOURCE_DIR}/tests")
  add_dependencies(releases_test tideline)
  if(TIDELINE_CAMERAS)
    add_dependencies(releases_test tideline-camera)
  endif()
endif()
if(TIDELINE_CAMERAS)
  tideline_python_test(outputs_test outputs_test.py LABEL compat PROPERTIES COST 100 TRAINING_CLASSES Training)
endif()
