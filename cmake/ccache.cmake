# With ccache, all checkouts on a machine share their objects, so a second clone or work tree compiles only what differs.
find_program(CCACHE ccache)
# Without the sloppiness, ccache skips whatever includes a precompiled header; the headers in ours use no time macros.
set(tideline_ccache_environment env "CCACHE_SLOPPINESS=pch_defines,time_macros")
# ccache does not rewrite a path that is escaped in a dependency file, so other checkouts would watch this one's headers.
if(CCACHE AND CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND PROJECT_SOURCE_DIR MATCHES "^[-A-Za-z0-9_./+]+$")
  list(APPEND tideline_ccache_environment "CCACHE_BASEDIR=${PROJECT_SOURCE_DIR}" CCACHE_PCH_EXTSUM=1)
  # CMake's default also names the header's source, by an absolute path that ccache does not rewrite and clang does not need.
  set(CMAKE_CXX_COMPILE_OPTIONS_USE_PCH -Xclang -include-pch -Xclang <PCH_FILE>)
endif()
# Neither cached object files nor distributed programs may contain the checkout's path.
add_compile_options("-fmacro-prefix-map=${PROJECT_SOURCE_DIR}/=")
# The precompiled header names a file of the build folder. Without that name, the wheel reuses the objects of the packages.
if(TIDELINE_OPTIMISE STREQUAL "all")
  add_compile_options("-fmacro-prefix-map=${PROJECT_BINARY_DIR}/=")
endif()
if(CCACHE)
  set(CMAKE_CXX_COMPILER_LAUNCHER ${tideline_ccache_environment} "${CCACHE}")
endif()

# A precompiled header contains the path of its checkout, so ccache hashes a checksum of its text instead.
function(tideline_share_precompiled target)
  if("CCACHE_PCH_EXTSUM=1" IN_LIST tideline_ccache_environment)
    set_target_properties(${target} PROPERTIES CXX_COMPILER_LAUNCHER "${PROJECT_SOURCE_DIR}/cmake/with_checksum")
  endif()
endfunction()
