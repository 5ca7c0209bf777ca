# Needs no libtorch.
tideline_library(train_transfer
  SOURCES channel_axis.cpp federated_head.cpp head_learner.cpp image_features.cpp new_head.cpp trunk.cpp
  DEPENDS tideline_access tideline_base tideline_data tideline_train_exits tideline_train_strategy
  PRIVATE tideline_compress tideline_platform tideline_report tideline_train_files tideline_train_hire tideline_train_run
          fmt::fmt nlohmann_json::nlohmann_json onnx_proto)
