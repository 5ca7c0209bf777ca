if(TIDELINE_CAMERAS)
  tideline_python_test(nat_test nat_test.py)
  # It mostly waits, so it starts early and others run beside it.
  set_tests_properties(nat_test PROPERTIES COST 90)
endif()
