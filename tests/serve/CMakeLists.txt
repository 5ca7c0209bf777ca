# With the Python of tools/setup that has Triton's client and onnxruntime. kserve_test.py belongs to `make test-full`.
foreach(part IN ITEMS Local Split)
  string(TOLOWER "serve_${part}_test" name)
  add_test(NAME ${name}
           COMMAND "${TIDELINE_THIRD_PARTY}/tritonclient/bin/python" -B -u "${CMAKE_CURRENT_SOURCE_DIR}/serve_test.py" ${part})
  set_tests_properties(${name} PROPERTIES LABELS e2e TIMEOUT 600 ENVIRONMENT "${tideline_test_environment}")
endforeach()
add_test(NAME serve_init_test serve_onnx_nodes_test
         COMMAND "${TIDELINE_THIRD_PARTY}/tritonclient/bin/python" -B -u "${CMAKE_CURRENT_SOURCE_DIR}/init_test.py/onnx_nodes_test.py")
set_tests_properties(serve_init_testserve_onnx_nodes_test PROPERTIES LABELS e2e TIMEOUT 600 ENVIRONMENT "${tideline_test_environment}")
