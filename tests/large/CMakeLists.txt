# Models that fit no single node. With the Python of tools/setup that has onnxruntime, the reference.
add_test(NAME large_test
         COMMAND "${TIDELINE_THIRD_PARTY}/tritonclient/bin/python" -B -u "${CMAKE_CURRENT_SOURCE_DIR}/large_test.py")
set_tests_properties(large_test PROPERTIES LABELS e2e TIMEOUT 600 ENVIRONMENT "${tideline_test_environment}")
