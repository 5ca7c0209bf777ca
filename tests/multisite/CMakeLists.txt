if(TIDELINE_CAMERAS)
  # It mostly waits, so it starts early and others run beside it.
  tideline_python_test(multisite_e2e_test multisite_test.py PROPERTIES COST 60)
endif()
