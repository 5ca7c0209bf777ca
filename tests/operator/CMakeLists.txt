# With a mock of the API server; tests/kubernetes has the real one.
tideline_python_test(operator_program_test operator_test.py)
if(TIDELINE_CAMERAS)
  tideline_python_test(chaos_operator ../chaos/operator_chaos.py)
endif()
