tideline_library(compress_bottleneck
  SOURCES bottleneck.cpp coder.cpp cut_site.cpp fitted_cut.cpp transform.cpp
  DEPENDS tideline_compress tideline_compress_algebra
  PRIVATE tideline_codec fmt::fmt)
if(TIDELINE_TRAIN)
  # As one test: each start loads libtorch.
  tideline_test(bottleneck_test WHOLE REST SOURCES bottleneck_test.cpp
                DEPENDS tideline_compress_bottleneck tideline_codec tideline_train_tune)
endif()
