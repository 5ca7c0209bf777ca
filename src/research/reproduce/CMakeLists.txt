# The papers' experiments, with their figures.
tideline_library(reproduce ONCE
  SOURCES figure_files.cpp layer_figures.cpp li2018_figures.cpp neurosurgeon.cpp server_throughput.cpp
  DEPENDS tideline_schedule tideline_schedule_online tideline_report tideline_explain tideline_load tideline_planner tideline_zoo
  PRIVATE nlohmann_json::nlohmann_json fmt::fmt)
tideline_test(reproduce_test SOURCES figures_test.cpp neurosurgeon_test.cpp DEPENDS tideline_reproduce tideline_schedule_extended)
