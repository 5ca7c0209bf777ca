# Built by `make demo`, and with the tests, so that it keeps linking.
add_executable(tideline-demo commands.cpp)
target_link_libraries(tideline-demo PRIVATE tideline_cli_run)
tideline_runs_once(tideline-demo)
if(NOT TIDELINE_TESTS)
  set_target_properties(tideline-demo PROPERTIES EXCLUDE_FROM_ALL ON)
endif()
