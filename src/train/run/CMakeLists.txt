# Needs no libtorch: a learner is given to it.
tideline_library(train_run
  SOURCES arrivals.cpp async_rounds.cpp central_rounds.cpp checkpoint.cpp coordinator.cpp crew.cpp link.cpp model_home.cpp peer_rounds.cpp peers.cpp
          servers_home.cpp stage_answers.cpp stage_links.cpp stage_memory.cpp stage_plan.cpp stage_rounds.cpp worker.cpp
  DEPENDS tideline_base tideline_wire tideline_transport tideline_train_job tideline_train_exchange tideline_train_protocol
          tideline_train_privacy tideline_train_server tideline_train_strategy
  PRIVATE tideline_codec tideline_platform fmt::fmt)
tideline_test(train_run_test SOURCES checkpoint_test.cpp classes_test.cpp epochs_run_test.cpp run_test.cpp servers_run_test.cpp faults_test.cpp hostile_test.cpp rejoin_test.cpp stage_plan_test.cpp
              DEPENDS tideline_train_run tideline_platform)
