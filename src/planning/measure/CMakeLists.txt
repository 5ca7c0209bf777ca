# Makes profiles and calibrations: needs the engine.
tideline_library(measure
  SOURCES attribute.cpp bench.cpp calibrate.cpp codecs.cpp measure.cpp measure_exit.cpp memory_bench.cpp network_cases.cpp
          nominal_times.cpp operator_cases.cpp pieces.cpp power_bench.cpp samples.cpp speeds_bench.cpp
  DEPENDS tideline_codec tideline_profile tideline_engine tideline_platform
  PRIVATE tideline_plan tideline_zoo)
tideline_test(measure_test SOURCES calibrate_test.cpp codecs_test.cpp measure_test.cpp operator_cases_test.cpp power_bench_test.cpp
                      predict_test.cpp
              DEPENDS tideline_measure tideline_zoo onnx_proto)
