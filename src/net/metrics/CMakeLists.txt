# Prometheus metrics: histograms, the text format, shared names.
tideline_library(metrics
  SOURCES exposition.cpp histogram.cpp
  DEPENDS tideline_base
  PRIVATE fmt::fmt)
tideline_test(metrics_test SOURCES metrics_test.cpp DEPENDS tideline_metrics)
