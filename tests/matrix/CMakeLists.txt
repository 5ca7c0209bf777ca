add_executable(matrix_driver library_driver.cpp)
target_link_libraries(matrix_driver PRIVATE tideline_flags tideline::tideline nlohmann_json::nlohmann_json)
