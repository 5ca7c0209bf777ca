# Needs no libtorch: the closed form needs no gradients, and a job trains the networks.
tideline_library(train_sensor ONCE
  SOURCES closed_form.cpp extremes.cpp recording.cpp sensor_model.cpp
  DEPENDS tideline_base tideline_data tideline_train_anomaly tideline_train_job nlohmann_json::nlohmann_json
  PRIVATE tideline_platform tideline_series tideline_train_files tideline_train_report tideline_yaml_edit tideline_zoo fmt::fmt)
