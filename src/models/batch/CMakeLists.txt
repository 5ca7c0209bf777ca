# Several windows of a series in one call of the engine.
tideline_library(batch
  SOURCES batch_session.cpp open_batch.cpp
  DEPENDS tideline_base tideline_engine
  PRIVATE tideline_load tideline_model tideline_signal onnx_proto)
tideline_test(batch_test SOURCES batch_test.cpp DEPENDS tideline_batch tideline_load tideline_zoo onnx_proto)
