# Needs no libtorch: what is trained is behind learner.h.
tideline_library(train_strategy LOOPS
  SOURCES strategies.cpp summary.cpp all_reduce_sgd.cpp async_sgd.cpp batches.cpp blocks.cpp codistil.cpp elastic.cpp epochs.cpp federated.cpp gossip.cpp gradient_sgd.cpp
          columns.cpp local_sgd.cpp optimiser.cpp slow_learner.cpp stage.cpp stage_state.cpp
  DEPENDS tideline_base tideline_wire tideline_train_job tideline_train_exchange tideline_train_pipeline)
# Adam's loop is vectorised only if its square root need not set errno. The results are the same.
set_source_files_properties(optimiser.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON SKIP_PRECOMPILE_HEADERS ON
                                                     COMPILE_OPTIONS "-fno-math-errno;-fno-trapping-math")
tideline_test(train_strategy_test SOURCES codistil_test.cpp epochs_test.cpp strategy_test.cpp DEPENDS tideline_train_strategy)
