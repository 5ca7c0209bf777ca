if(TIDELINE_TRAIN)
  tideline_python_test(leakage_test leakage_test.py)
endif()
