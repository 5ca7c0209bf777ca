tideline_library(compress_run ONCE
  SOURCES compress.cpp int8_levels.cpp judge.cpp methods.cpp recipe.cpp sample_set.cpp source_model.cpp
  DEPENDS tideline_compress tideline_output
  PRIVATE tideline_compress_int8 tideline_compress_bottleneck
          tideline_codec tideline_compress_algebra tideline_data tideline_platform fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(compress_run_test SOURCES recipe_test.cpp DEPENDS tideline_compress_run)
