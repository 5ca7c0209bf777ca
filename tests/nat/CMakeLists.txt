if(TIDELINE_CAMERAS)
  # It mostly waits, so it starts early and others run beside it.
  tideline_python_test(nat_test nat_test.py PROPERTIES COST 90)
endif()
tideline_python_test(admission_test admission_test.py TRAINING_CLASSES Training)
