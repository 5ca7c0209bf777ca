if(NOT TIDELINE_TRAIN)
  return()
endif()
tideline_library(train_learn LOOPS
  SOURCES column_learner.cpp net_blocks.cpp net_learner.cpp noisy_front.cpp
  DEPENDS tideline_base tideline_data tideline_noise tideline_train_engine tideline_train_run
  PRIVATE tideline_compress tideline_model fmt::fmt onnx_proto)
tideline_test(train_learn_test WHOLE REST SOURCES joint_loss_test.cpp net_learner_test.cpp secrecy_test.cpp
              DEPENDS tideline_train_learn tideline_zoo tideline_model tideline_platform onnx_proto)
tideline_test(train_stages_test WHOLE REST SOURCES stages_test.cpp
              DEPENDS tideline_train_learn tideline_zoo tideline_platform)
