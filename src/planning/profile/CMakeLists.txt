# The value and its formula need no engine: planners use them.
tideline_library(profile
  SOURCES calibration.cpp fit.cpp gates.cpp host_factor.cpp input_codec.cpp input_sizes.cpp kernel_features.cpp memory_time.cpp neurosurgeon.cpp predictor.cpp profile.cpp regression.cpp
          core_speeds.cpp network_blocks.cpp shared_blocks.cpp
  DEPENDS tideline_base
  PRIVATE nlohmann_json::nlohmann_json)
tideline_test(profile_test SOURCES calibration_test.cpp fit_test.cpp gates_test.cpp host_factor_test.cpp host_load_test.cpp kernel_features_test.cpp memory_time_test.cpp
              network_blocks_test.cpp predictor_test.cpp profile_test.cpp regression_test.cpp DEPENDS tideline_profile)
