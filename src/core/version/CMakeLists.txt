set(source "${CMAKE_CURRENT_BINARY_DIR}/version.cpp")
# Builds with sanitizers never leave the tests.
set(unoptimised OFF)
if(TIDELINE_OPTIMISE STREQUAL "loops" AND NOT TIDELINE_SANITIZE)
  set(unoptimised ON)
endif()
add_custom_target(tideline_commit BYPRODUCTS "${source}" VERBATIM
  COMMAND "${CMAKE_COMMAND}" "-DVERSION=${PROJECT_VERSION}" "-DUNOPTIMISED=${unoptimised}" "-DOUTPUT=${source}"
          -P "${PROJECT_SOURCE_DIR}/cmake/version.cmake")
tideline_library(version ONCE SOURCES "${source}" PRIVATE fmt::fmt)
add_dependencies(tideline_version tideline_commit)
