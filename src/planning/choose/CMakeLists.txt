# From a model and a cluster to a plan.
tideline_library(choose ONCE
  SOURCES ask_plan.cpp cascade_choice.cpp choose.cpp choose_table.cpp correction.cpp divided_cost.cpp exit_curve.cpp gated_exits.cpp host_now.cpp
          image_cost.cpp leakage_limit.cpp lossy_options.cpp profile_file.cpp refused_video.cpp source_policy.cpp
          manual_codecs.cpp measure_model.cpp node_caches.cpp op_cuts.cpp plan_inputs.cpp plan_json.cpp plan_words.cpp read_inputs.cpp
          codec_errors.cpp inherited_profile.cpp layer_text.cpp named_profiles.cpp plan_speeds.cpp saved_plan.cpp standby_plan.cpp
          neuron_offer.cpp other_cuts.cpp sample_effect.cpp source_node.cpp strip_offer.cpp tile_demand.cpp tile_offer.cpp tile_shape.cpp
          tiled_choice.cpp
  DEPENDS tideline_base tideline_cluster tideline_codec tideline_cost tideline_load tideline_measure tideline_model
          tideline_plan tideline_planner tideline_platform tideline_profile tideline_tiles
  # explain defines the text and JSON functions of plan_answer.h, so the two libraries link each other.
  PRIVATE tideline_hub tideline_neurons fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(choose_test
  SOURCES exit_curve_test.cpp host_now_test.cpp other_cuts_test.cpp profile_file_test.cpp source_node_test.cpp tile_offer_test.cpp
  DEPENDS tideline_choose tideline_executors tideline_zoo onnx_proto nlohmann_json::nlohmann_json)
