# Needs no libtorch.
tideline_library(train_files ONCE
  SOURCES model_job.cpp own_config.cpp result_config.cpp result_files.cpp
  DEPENDS tideline_base tideline_evaluate tideline_model tideline_train_job tideline_train_run tideline_yaml_edit
  PRIVATE tideline_engine tideline_hub tideline_load tideline_platform fmt::fmt nlohmann_json::nlohmann_json)
