# Gates at the source: motion filter, frame cache, filter model.
tideline_library(gating
  SOURCES cache_placement.cpp filter_model.cpp following.cpp gate_counts.cpp gate_tally.cpp gated_reference.cpp reference_state.cpp result_origin.cpp
          silence_filter.cpp source_gates.cpp source_rules.cpp
  DEPENDS tideline_base tideline_choose tideline_client tideline_cluster tideline_executors tideline_gates tideline_load tideline_model
          tideline_output tideline_plan tideline_platform tideline_tensor
  PRIVATE tideline_hub tideline_input tideline_signal fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(gating_test
  SOURCES source_gates_test.cpp
  DEPENDS tideline_gating tideline_pipeline tideline_image tideline_zoo onnx_proto nlohmann_json::nlohmann_json)
