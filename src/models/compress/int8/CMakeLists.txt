tideline_library(compress_int8 LOOPS
  SOURCES computed_weights.cpp coverage.cpp grid.cpp int8.cpp integer_weights.cpp qdq.cpp sensitivity.cpp statistics.cpp tables.cpp
  DEPENDS tideline_compress
  PRIVATE fmt::fmt)
if(TIDELINE_TESTS)
  tideline_test(int8_test SOURCES int8_test.cpp numbers_test.cpp opset_test.cpp DEPENDS tideline_compress_int8 "${ONNX_LIBRARY}")
endif()
