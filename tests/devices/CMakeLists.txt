tideline_python_test(devices_test devices_test.py)
# These need the accelerators' libraries, so ctest does not know them: `make test-full` starts them with ./run.
add_executable(accelerator_test EXCLUDE_FROM_ALL accelerator_test.cpp)
target_link_libraries(accelerator_test PRIVATE tideline_flags tideline_engine onnx_proto fmt::fmt GTest::gtest GTest::gtest_main)
