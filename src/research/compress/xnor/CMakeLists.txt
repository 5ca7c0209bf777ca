tideline_library(compress_xnor
  SOURCES binarise.cpp xnor.cpp
  DEPENDS tideline_compress
  PRIVATE fmt::fmt)
tideline_test(xnor_test SOURCES operator_test.cpp xnor_test.cpp
              DEPENDS tideline_compress_xnor tideline_engine_binary tideline_platform tideline_tiles)
