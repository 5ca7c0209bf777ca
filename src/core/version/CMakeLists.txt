set(source "${CMAKE_CURRENT_BINARY_DIR}/version.cpp")
add_custom_target(tideline_commit BYPRODUCTS "${source}" VERBATIM
  COMMAND "${CMAKE_COMMAND}" "-DVERSION=${PROJECT_VERSION}" "-DOUTPUT=${source}" -P "${PROJECT_SOURCE_DIR}/cmake/version.cmake")
tideline_library(version ONCE SOURCES "${source}" PRIVATE fmt::fmt)
add_dependencies(tideline_version tideline_commit)
