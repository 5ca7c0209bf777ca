tideline_library(train_report ONCE
  SOURCES outcome.cpp page.cpp report.cpp
  DEPENDS tideline_base tideline_report tideline_train_job tideline_train_privacy tideline_train_run
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(train_report_test SOURCES report_test.cpp DEPENDS tideline_train_report nlohmann_json::nlohmann_json)
