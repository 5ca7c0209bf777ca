# Two programs that use the library: one runs a model on a cluster, one computes a plan. Build against an installation:
#   cmake -S examples/embed -B build/embed -DCMAKE_PREFIX_PATH=/opt/tideline
# or against the source tree:
#   cmake -S examples/embed -B build/embed -DTIDELINE_SOURCES=../..
cmake_minimum_required(VERSION 4.4)
project(embed LANGUAGES CXX)

set(TIDELINE_SOURCES "" CACHE PATH "The source tree of Tideline; empty: an installed one is found")
if(TIDELINE_SOURCES)
  add_subdirectory("${TIDELINE_SOURCES}" tideline EXCLUDE_FROM_ALL)
else()
  find_package(tideline 2.0 REQUIRED)
endif()

add_executable(embed embed.cpp)
target_link_libraries(embed PRIVATE tideline::tideline)
add_executable(plan plan.cpp)
target_link_libraries(plan PRIVATE tideline::tideline)
