# Plans as text, JSON and figures.
tideline_library(explain ONCE
  SOURCES cut_costs.cpp plan_figures.cpp plan_json.cpp plan_words.cpp vary.cpp
  DEPENDS tideline_base tideline_choose tideline_cost tideline_planner tideline_report
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(explain_test
  SOURCES plan_figures_test.cpp vary_test.cpp
  DEPENDS tideline_explain nlohmann_json::nlohmann_json)
