# Needs no libtorch: a job trains the model.
tideline_library(train_sensor ONCE
  SOURCES recording.cpp sensor_model.cpp
  DEPENDS tideline_base tideline_data tideline_train_job nlohmann_json::nlohmann_json
  PRIVATE tideline_platform tideline_series tideline_yaml_edit tideline_zoo fmt::fmt)
