tideline_library(report ONCE
  SOURCES bar_chart.cpp bars_figure.cpp canvas.cpp front_figure.cpp line_chart.cpp matrix_figure.cpp page.cpp site_figure.cpp sweep_figure.cpp table.cpp
    timeline_figure.cpp
  DEPENDS tideline_base fmt::fmt)
tideline_test(report_test SOURCES front_figure_test.cpp page_test.cpp plan_figures_test.cpp svg_test.cpp sweep_figure_test.cpp table_test.cpp
  timeline_figure_test.cpp DEPENDS tideline_report)
