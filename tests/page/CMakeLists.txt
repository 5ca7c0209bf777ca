# The page of a site in a real browser; and the types of its JavaScript, which comments say.
set(environment "TIDELINE_BINARY=${PROJECT_BINARY_DIR}/bin/tideline" "TIDELINE_SOURCE_DIR=${PROJECT_SOURCE_DIR}"
                "TIDELINE_THIRD_PARTY=${TIDELINE_THIRD_PARTY}")
add_test(NAME page_in_browser COMMAND node "${CMAKE_CURRENT_SOURCE_DIR}/page_test.mjs")
set_tests_properties(page_in_browser PROPERTIES LABELS e2e TIMEOUT 300 ENVIRONMENT "${environment}")
add_test(NAME page_types
         COMMAND node "${TIDELINE_THIRD_PARTY}/node_modules/typescript/bin/tsc" -p "${PROJECT_SOURCE_DIR}/src/control/dashboard/files")
set_tests_properties(page_types PROPERTIES LABELS unit)
