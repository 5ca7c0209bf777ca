# One task at every entry point, with the same option names and the same results.
tideline_python_test(one_plan_test one_plan_test.py)
if(TIDELINE_CAMERAS)
  tideline_python_test(entry_points_test entry_points_test.py)
  tideline_python_test(hedging_test hedging_test.py)
  tideline_python_test(node_routes_test node_routes_test.py)
  tideline_python_test(node_tasks_test node_tasks_test.py)
  tideline_python_test(node_tiles_test node_tiles_test.py)
endif()
