# What a user asks for: a task's options, and the rules by which they combine.
tideline_library(task
  SOURCES features.cpp option_table.cpp options.cpp rules.cpp task_spec.cpp
  DEPENDS tideline_base tideline_choose tideline_endpoints
  PRIVATE fmt::fmt)
tideline_test(task_test SOURCES support_page_test.cpp task_test.cpp DEPENDS tideline_task nlohmann_json::nlohmann_json)
