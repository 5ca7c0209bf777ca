# Every fault once, in a fixed order; `make soak` runs many rounds with a random seed.
tideline_python_test(chaos_invariants_test invariants_test.py LABEL unit)
if(TIDELINE_CAMERAS)
  # They mostly wait, so they start early and others run beside them.
  set(options LABEL e2e sanitize PROPERTIES COST 100)
  tideline_python_program(chaos chaos.py ARGUMENTS --seed 1 ${options})
  tideline_python_program(chaos_tls chaos.py ARGUMENTS --seed 1 --tls --only kill --rounds 2 ${options})
  tideline_python_program(chaos_inputs inputs.py ${options})
endif()
