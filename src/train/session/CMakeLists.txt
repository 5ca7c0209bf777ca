if(NOT TIDELINE_TRAIN)
  return()
endif()
tideline_library(train_session ONCE
  SOURCES conduct.cpp serve.cpp served_files.cpp served_model.cpp teaching.cpp
  DEPENDS tideline_access tideline_base tideline_evaluate tideline_train_hire tideline_train_job tideline_train_report tideline_train_run
  PRIVATE tideline_cluster tideline_engine tideline_model tideline_platform tideline_data tideline_output
          tideline_train_files tideline_train_learn tideline_train_transfer tideline_transport fmt::fmt nlohmann_json::nlohmann_json onnx_proto)
