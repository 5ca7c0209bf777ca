# Writes OUTPUT, the source of tideline::version(), unless it is current. Runs with every build.
get_filename_component(root "${CMAKE_CURRENT_LIST_DIR}" DIRECTORY)
# `git archive` fills this in (.gitattributes).
set(commit "$Format:%H$")
if(EXISTS "${root}/.git")
  execute_process(COMMAND git rev-parse HEAD WORKING_DIRECTORY "${root}" OUTPUT_VARIABLE commit ERROR_QUIET)
endif()
if(commit MATCHES "^[0-9a-f]+")
  string(SUBSTRING "${commit}" 0 8 commit)
  string(APPEND VERSION "+${commit}")
endif()
set(is_optimised true)
if(UNOPTIMISED)
  string(APPEND VERSION " (unoptimised)")
  set(is_optimised false)
endif()
file(CONFIGURE OUTPUT "${OUTPUT}" CONTENT "#include \"core/version/version.h\"\n\nconst char* tideline::version() { return \"${VERSION}\"; }
bool tideline::is_optimised_build() { return ${is_optimised}; }\n")
