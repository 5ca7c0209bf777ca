# Figures, cost tables and sweeps of plans.
tideline_library(explain ONCE
  SOURCES cut_costs.cpp plan_figures.cpp vary.cpp
  DEPENDS tideline_base tideline_cost tideline_planner tideline_report
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(explain_test
  SOURCES plan_figures_test.cpp vary_test.cpp
  DEPENDS tideline_explain nlohmann_json::nlohmann_json)
