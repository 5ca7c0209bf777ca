# Today's program keeps what the released ones have printed and accepted.
if(TIDELINE_CAMERAS)
  tideline_python_test(outputs_test outputs_test.py LABEL compat PROPERTIES COST 100 TRAINING_CLASSES Training)
endif()
