# Needs no libtorch: jobs are also checked where nothing is trained.
tideline_library(train_job ONCE
  SOURCES column_rules.cpp job_data.cpp job_reader.cpp stage_keys.cpp strategy_forms.cpp target_keys.cpp
  DEPENDS tideline_base tideline_data tideline_noise tideline_train_compress
  PRIVATE tideline_codec tideline_hub tideline_platform fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(train_job_test SOURCES job_data_test.cpp job_test.cpp schema_test.cpp
              DEPENDS tideline_train_job tideline_platform fmt::fmt nlohmann_json::nlohmann_json)
