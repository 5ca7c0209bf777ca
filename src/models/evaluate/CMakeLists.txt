tideline_library(evaluate
  SOURCES box_accuracy.cpp evaluate.cpp exits.cpp regression.cpp
  DEPENDS tideline_base tideline_platform tideline_tensor tideline_model tideline_engine tideline_data tideline_report
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json onnx_proto)

tideline_test(train_evaluate_test SOURCES evaluate_test.cpp exits_test.cpp DEPENDS tideline_evaluate onnx_proto)
