add_subdirectory(binary)
add_subdirectory(lookup)
tideline_library(engine
  SOURCES device_library.cpp devices.cpp gpu_drivers.cpp engine_rules.cpp probe.cpp sample_categories.cpp segment_session.cpp
          load_streamed.cpp piecewise_run.cpp watchdog.cpp
          onnxruntime/arena.cpp onnxruntime/binary_operator.cpp onnxruntime/default_locale.cpp
          onnxruntime/engine.cpp onnxruntime/environment.cpp onnxruntime/error.cpp onnxruntime/graph_session.cpp
          onnxruntime/kernel_profile.cpp onnxruntime/loaded_graphs.cpp onnxruntime/lookup_operator.cpp onnxruntime/noise_operator.cpp
          onnxruntime/mapped_weights.cpp onnxruntime/separate_allocations.cpp onnxruntime/provider.cpp onnxruntime/safe_names.cpp onnxruntime/telemetry.cpp
          openvino/api.cpp openvino/compiled_session.cpp openvino/openvino_engine.cpp
  DEPENDS tideline_base tideline_model tideline_input tideline_output
  PRIVATE tideline_engine_binary tideline_engine_lookup tideline_platform fmt::fmt onnxruntime onnx_proto nlohmann_json::nlohmann_json
          ${CMAKE_DL_LIBS})
tideline_test(engine_test SOURCES engine_test.cpp probe_test.cpp segment_session_test.cpp watchdog_test.cpp
                                  onnxruntime/arena_test.cpp onnxruntime/error_test.cpp onnxruntime/loaded_graphs_test.cpp
              DEPENDS tideline_engine tideline_input tideline_platform onnx_proto onnxruntime)
