tideline_library(compress_structured LOOPS
  SOURCES fastfood.cpp hadamard.cpp hash.cpp partial_run.cpp product_quantiser.cpp q_cnn.cpp retraining.cpp selection.cpp
  DEPENDS tideline_compress tideline_compress_algebra
  PRIVATE fmt::fmt)
tideline_test(compress_structured_test SOURCES fastfood_test.cpp hash_test.cpp q_cnn_test.cpp
              DEPENDS tideline_compress_structured tideline_zoo)
