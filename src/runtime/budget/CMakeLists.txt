# The state machine of an accuracy budget.
tideline_library(budget
  SOURCES accuracy_budget.cpp doubt_threshold.cpp option.cpp settings.cpp wavering_objects.cpp
  DEPENDS tideline_base tideline_output tideline_tensor
  PRIVATE tideline_codec tideline_model fmt::fmt)
tideline_test(accuracy_budget_test SOURCES accuracy_budget_test.cpp doubt_threshold_test.cpp DEPENDS tideline_budget)
