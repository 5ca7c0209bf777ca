tideline_python_test(compress_lookup_test lookup_test.py)
tideline_python_test(compress_results_test results_test.py)
# The classifier of stripes.py is trained by tideline-train.
if(TIDELINE_TRAIN)
  tideline_python_test(compress_methods_test methods_test.py)
  tideline_python_test(compress_command_test command_test.py)
  tideline_python_test(compress_bottleneck_test bottleneck_test.py)
endif()
