# Headers that most files include and none of ours changes, compiled once: for libraries and programs, and for tests. A file still
# includes what it uses; -DTIDELINE_PCH=OFF builds without them and finds what is missing.
function(tideline_precompiled name)
  cmake_parse_arguments(ARG "" "" "HEADERS;DEPENDS;OPTIONS" ${ARGN})
  file(CONFIGURE OUTPUT "${PROJECT_BINARY_DIR}/${name}.cpp" CONTENT "// Only so that there is something to compile the headers for.\n")
  add_library(${name} OBJECT "${PROJECT_BINARY_DIR}/${name}.cpp")
  target_link_libraries(${name} PRIVATE tideline_flags fmt::fmt ${ARG_DEPENDS})
  target_compile_options(${name} PRIVATE ${ARG_OPTIONS})
  target_precompile_headers(${name} PRIVATE ${ARG_HEADERS})
  tideline_share_precompiled(${name})
endfunction()
# Code that runs once per command, and a test's own source, is compiled more often than it runs. clang compiles it twice as fast at
# -O0; GCC gains nothing below -Og, where it warns of variables in the standard library that it would see to be set had it inlined more.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  set(once -Og -Wno-maybe-uninitialized)
else()
  set(once -O0)
endif()
set(TIDELINE_ONCE_OPTIONS "$<$<CONFIG:Release>:${once}>")
# And for loops over long arrays of numbers, which GCC vectorises from here on only.
set(TIDELINE_LOOPS_OPTIONS "$<$<CONFIG:Release,RelWithDebInfo>:-O3;$<$<CXX_COMPILER_ID:GNU>:-Wno-stringop-overflow>>")
if(TIDELINE_PCH)
  # The JSON library defines its literals in its header, and with "..."_json every file that includes it compiles a parser, used or
  # not: a third of a second each. The precompiled copy only declares that one, which nobody uses here.
  set(json_header <nlohmann/json.hpp>)
  get_target_property(json_folders nlohmann_json::nlohmann_json INTERFACE_INCLUDE_DIRECTORIES)
  find_file(TIDELINE_JSON_HEADER nlohmann/json.hpp PATHS ${json_folders} NO_DEFAULT_PATH)
  if(TIDELINE_JSON_HEADER)
    set(json_header "${PROJECT_BINARY_DIR}/precompiled/json.hpp")
    file(READ "${TIDELINE_JSON_HEADER}" json_text)
    string(REPLACE "_json(const char* s, std::size_t n)\n{\n    return nlohmann::json::parse(s, s + n);\n}"
                   "_json(const char* s, std::size_t n);" json_text "${json_text}")
    file(CONFIGURE OUTPUT "${json_header}" CONTENT "${json_text}" @ONLY)
    # CMake gives its list of headers the time of this file, and would not compile a changed list again.
    if("${CMAKE_CURRENT_LIST_FILE}" IS_NEWER_THAN "${json_header}")
      file(TOUCH "${json_header}")
    endif()
  endif()
  set(headers <algorithm> <array> <atomic> <chrono> <condition_variable> <cstdint> <cstring> <filesystem> <functional> <limits> <map>
              <memory> <mutex> <numeric> <optional> <random> <set> <span> <string> <string_view> <thread> <unordered_map> <utility>
              <variant> <vector> <cmath> <deque> <fstream> <future> <sstream> <fmt/format.h> <fmt/ranges.h> ${json_header}
              "$<$<CXX_COMPILER_ID:Clang>:${CMAKE_CURRENT_LIST_DIR}/instances.h>")
  tideline_precompiled(tideline_pch HEADERS ${headers} DEPENDS nlohmann_json::nlohmann_json)
  tideline_precompiled(tideline_once_pch HEADERS ${headers} DEPENDS nlohmann_json::nlohmann_json OPTIONS ${TIDELINE_ONCE_OPTIONS})
  tideline_precompiled(tideline_loops_pch HEADERS ${headers} DEPENDS nlohmann_json::nlohmann_json OPTIONS ${TIDELINE_LOOPS_OPTIONS})
  if(TIDELINE_TESTS)
    tideline_precompiled(tideline_test_pch HEADERS ${headers} <gtest/gtest.h> <gmock/gmock.h>
                         DEPENDS nlohmann_json::nlohmann_json GTest::gtest GTest::gmock OPTIONS ${TIDELINE_ONCE_OPTIONS})
  endif()
endif()
# For a target that links fmt and has no options of its own.
function(tideline_use_precompiled target from)
  if(TIDELINE_PCH)
    target_precompile_headers(${target} REUSE_FROM ${from})
  endif()
endfunction()

# For code that runs once per command.
function(tideline_runs_once target)
  if(TIDELINE_OPTIMISE STREQUAL "all")
    tideline_use_precompiled(${target} tideline_pch)
  else()
    target_compile_options(${target} PRIVATE ${TIDELINE_ONCE_OPTIONS})
    tideline_use_precompiled(${target} tideline_once_pch)
  endif()
endfunction()

# For a target that includes libtorch's headers. clang cannot compile those of version 1 as C++23, so GCC does.
function(tideline_includes_torch target)
  if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    set_target_properties(${target} PROPERTIES DISABLE_PRECOMPILE_HEADERS ON
                          CXX_COMPILER_LAUNCHER "${tideline_ccache_environment};${PROJECT_SOURCE_DIR}/cmake/with_gcc")
  endif()
endfunction()

# The sources of a folder are compiled as one, which takes less than half of the time of a build from nothing. Names in anonymous
# namespaces must then differ within a folder. For work on one file: -DTIDELINE_UNITY=OFF, as the preset `no-unity` has it.
function(tideline_use_unity target)
  set_target_properties(${target} PROPERTIES UNITY_BUILD ${TIDELINE_UNITY} UNITY_BUILD_BATCH_SIZE 32)
endfunction()

# tideline_library(NAME [ONCE | LOOPS] SOURCES... DEPENDS...): one library per folder, so that the linker checks the direction of
# dependencies. Sources are listed, never globbed: a forgotten or dead file is then visible. ONCE and LOOPS: see the options above.
function(tideline_library name)
  cmake_parse_arguments(ARG "ONCE;LOOPS" "" "SOURCES;DEPENDS;PRIVATE" ${ARGN})
  add_library(tideline_${name} STATIC ${ARG_SOURCES})
  set_property(GLOBAL APPEND PROPERTY tideline_libraries tideline_${name})
  target_link_libraries(tideline_${name} PUBLIC tideline_flags ${ARG_DEPENDS} PRIVATE ${ARG_PRIVATE})
  if(ARG_LOOPS)
    target_compile_options(tideline_${name} PRIVATE ${TIDELINE_LOOPS_OPTIONS})
    tideline_use_precompiled(tideline_${name} tideline_loops_pch)
  elseif(ARG_ONCE OR TIDELINE_OPTIMISE STREQUAL "loops")
    tideline_runs_once(tideline_${name})
  else()
    tideline_use_precompiled(tideline_${name} tideline_pch)
  endif()
  tideline_use_unity(tideline_${name})
endfunction()

# Compiles NAME.proto of the current folder into a library, which can then include <NAME.pb.h>.
function(tideline_proto library name)
  set(generated "${CMAKE_CURRENT_BINARY_DIR}/${name}.pb")
  add_custom_command(OUTPUT "${generated}.cc" "${generated}.h" DEPENDS ${name}.proto
                     COMMAND "${TIDELINE_PROTOC}" "--cpp_out=${CMAKE_CURRENT_BINARY_DIR}" ${name}.proto
                     WORKING_DIRECTORY "${CMAKE_CURRENT_SOURCE_DIR}" VERBATIM)
  target_sources(tideline_${library} PRIVATE "${generated}.cc")
  target_include_directories(tideline_${library} SYSTEM PRIVATE "${CMAKE_CURRENT_BINARY_DIR}")
  target_link_libraries(tideline_${library} PRIVATE protobuf::libprotobuf)
  set_source_files_properties("${generated}.cc" PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON COMPILE_OPTIONS -w)
endfunction()
