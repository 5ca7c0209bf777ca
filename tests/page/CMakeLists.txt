# The page of a site in a real browser; and the types of its JavaScript, which comments say.
add_test(NAME page_in_browser COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/own_network" node "${CMAKE_CURRENT_SOURCE_DIR}/page_test.mjs")
set_tests_properties(page_in_browser PROPERTIES LABELS e2e TIMEOUT ${tideline_test_timeout} ENVIRONMENT "${tideline_test_environment}")
add_test(NAME page_types
         COMMAND node "${TIDELINE_THIRD_PARTY}/node_modules/typescript/bin/tsc" -p "${PROJECT_SOURCE_DIR}/src/control/dashboard/files")
set_tests_properties(page_types PROPERTIES LABELS lint)
