tideline_library(train_anomaly
  SOURCES accepted_levels.cpp anomaly_fit.cpp anomaly_model.cpp anomaly_onnx.cpp anomaly_page.cpp input_name.cpp statistics.cpp
  DEPENDS tideline_base tideline_report
  PRIVATE tideline_output onnx_proto fmt::fmt)
tideline_test(accepted_levels_test SOURCES accepted_levels_test.cpp DEPENDS tideline_train_anomaly tideline_engine)
