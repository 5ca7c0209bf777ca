# Every fault once, in a fixed order; `make soak` runs many rounds with a random seed.
tideline_python_test(chaos_invariants_test invariants_test.py LABEL unit)
if(TIDELINE_CAMERAS)
  tideline_python_test(chaos chaos.py ARGUMENTS --seed 1)
  # It mostly waits, so it starts early and others run beside it.
  set_tests_properties(chaos PROPERTIES COST 100)
endif()
