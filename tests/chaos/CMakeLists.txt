# Every fault once, in a fixed order; `make soak` runs many rounds with a random seed.
tideline_python_test(chaos_invariants_test invariants_test.py LABEL unit)
if(TIDELINE_CAMERAS)
  tideline_python_test(chaos chaos.py ARGUMENTS --seed 1)
  tideline_python_test(chaos_tls chaos.py ARGUMENTS --seed 1 --tls --only kill --rounds 2)
  tideline_python_test(chaos_inputs inputs.py)
  # They mostly wait, so they start early and others run beside them.
  set_tests_properties(chaos chaos_tls chaos_inputs PROPERTIES COST 100)
  set_property(TEST chaos chaos_tls chaos_inputs APPEND PROPERTY LABELS sanitize)
endif()
