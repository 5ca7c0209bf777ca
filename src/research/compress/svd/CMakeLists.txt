tideline_library(compress_svd
  SOURCES low_rank.cpp svd.cpp
  DEPENDS tideline_compress tideline_compress_algebra
  PRIVATE fmt::fmt)
tideline_test(compress_svd_test SOURCES svd_test.cpp DEPENDS tideline_compress_svd)
