# One task at every entry point, with the same option names and the same results.
if(TIDELINE_CAMERAS)
  tideline_python_test(entry_points_test entry_points_test.py)
endif()
