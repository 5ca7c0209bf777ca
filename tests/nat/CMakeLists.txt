if(TIDELINE_CAMERAS)
  tideline_python_test(nat_test nat_test.py)
endif()
