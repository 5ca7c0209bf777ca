# Periods of alarms that a site's owner calls normal, and the anomaly model's new fit.
tideline_library(accept ONCE
  SOURCES accepted_periods.cpp kept_alarms.cpp refit.cpp
  DEPENDS tideline_base tideline_fleet tideline_series tideline_site tideline_train_anomaly
  PRIVATE tideline_alarms tideline_platform tideline_signal fmt::fmt nlohmann_json::nlohmann_json)
