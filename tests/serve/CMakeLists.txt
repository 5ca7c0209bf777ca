# With the Python of tools/setup that has Triton's client and onnxruntime. kserve_test.py belongs to `make test-full`.
foreach(part IN ITEMS Local Split)
  string(TOLOWER "serve_${part}_test" name)
  add_test(NAME ${name}
           COMMAND "${TIDELINE_THIRD_PARTY}/tritonclient/bin/python" -B -u "${CMAKE_CURRENT_SOURCE_DIR}/serve_test.py" ${part})
  set_tests_properties(${name} PROPERTIES LABELS "e2e;sanitize" TIMEOUT 600 ENVIRONMENT "${tideline_test_environment}")
endforeach()
foreach(name IN ITEMS init_test onnx_nodes_test)
  add_test(NAME serve_${name} COMMAND "${TIDELINE_THIRD_PARTY}/tritonclient/bin/python" -B -u "${CMAKE_CURRENT_SOURCE_DIR}/${name}.py")
  set_tests_properties(serve_${name} PROPERTIES LABELS e2e TIMEOUT 600 ENVIRONMENT "${tideline_test_environment}")
endforeach()
tideline_python_test(chaos_serve ../chaos/serve_chaos.py)
set_property(TEST chaos_serve APPEND PROPERTY LABELS sanitize)
