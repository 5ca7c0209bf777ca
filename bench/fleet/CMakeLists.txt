set(agree "${PROJECT_SOURCE_DIR}/tests/agree")
add_executable(bench_admission admission_bench.cpp "${agree}/fleet_referee.cpp" "${agree}/fleet_site.cpp")
target_include_directories(bench_admission PRIVATE "${agree}")
target_link_libraries(bench_admission PRIVATE tideline_flags tideline_fleet fmt::fmt)

add_executable(bench_splitting splitting_bench.cpp "${agree}/busy_server.cpp" "${agree}/fleet_site.cpp")
target_include_directories(bench_splitting PRIVATE "${agree}")
target_link_libraries(bench_splitting PRIVATE tideline_flags tideline_fleet fmt::fmt)
