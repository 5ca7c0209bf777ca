tideline_library(gates
  SOURCES box_flow.cpp box_follower.cpp feature_key.cpp key_index.cpp motion.cpp picture_gates.cpp picture_look.cpp
  DEPENDS tideline_base tideline_output tideline_tensor tideline_image)
tideline_test(gates_test SOURCES answer_cache_test.cpp box_follower_test.cpp feature_key_test.cpp picture_gates_test.cpp picture_look_test.cpp DEPENDS tideline_gates)
