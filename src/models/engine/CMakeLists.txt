tideline_library(engine
  SOURCES probe.cpp segment_session.cpp watchdog.cpp
          onnxruntime/arena.cpp onnxruntime/engine.cpp onnxruntime/environment.cpp onnxruntime/error.cpp onnxruntime/graph_session.cpp
          onnxruntime/kernel_profile.cpp onnxruntime/safe_names.cpp onnxruntime/telemetry.cpp
  DEPENDS tideline_base tideline_model tideline_input tideline_output
  PRIVATE tideline_platform fmt::fmt onnxruntime onnx_proto nlohmann_json::nlohmann_json)
tideline_test(engine_test SOURCES engine_test.cpp probe_test.cpp segment_session_test.cpp watchdog_test.cpp
              DEPENDS tideline_engine tideline_input tideline_platform onnx_proto)
