tideline_library(compress_run ONCE
  SOURCES compress.cpp judge.cpp methods.cpp recipe.cpp sample_set.cpp
  DEPENDS tideline_compress tideline_output
  PRIVATE tideline_compress_int8 tideline_compress_bottleneck
          tideline_codec tideline_compress_algebra tideline_data tideline_platform fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(compress_run_test SOURCES recipe_test.cpp DEPENDS tideline_compress_run)
