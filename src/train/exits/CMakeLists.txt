tideline_library(train_exits ONCE
  SOURCES add_exit.cpp frozen_trunk.cpp head.cpp
  DEPENDS tideline_base tideline_evaluate tideline_train_files tideline_train_job
  PRIVATE tideline_engine tideline_model tideline_platform tideline_tensor tideline_data tideline_zoo fmt::fmt nlohmann_json::nlohmann_json onnx_proto)
if(TIDELINE_TRAIN)
  tideline_test(train_exits_test WHOLE REST SOURCES head_test.cpp DEPENDS tideline_train_exits tideline_train_learn tideline_platform tideline_zoo onnx_proto)
endif()
