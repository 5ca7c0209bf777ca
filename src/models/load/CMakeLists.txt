# A model with its configuration, inputs and reference results.
tideline_library(load ONCE
  SOURCES answer_checks.cpp characters.cpp compare.cpp config_copy.cpp input_template.cpp config_lookup.cpp exit_gates.cpp fixed_inputs.cpp inputs.cpp load.cpp local_blocks.cpp multi_view.cpp sample_picture.cpp
          block_names.cpp class_names.cpp class_scores.cpp model_version.cpp cut_width.cpp false_sizes.cpp image_folder.cpp measured_weights.cpp open_constants.cpp signal_input.cpp signal_sample.cpp
          piecewise_session.cpp raw_inputs.cpp real_inputs.cpp result_parts.cpp synthetic_sample.cpp unsplit.cpp variants.cpp verdict.cpp
  DEPENDS tideline_base tideline_engine tideline_image tideline_input tideline_model tideline_output tideline_platform
          tideline_signal tideline_stated tideline_tensor
  PRIVATE tideline_hub tideline_yaml_edit fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(load_test
  SOURCES answer_checks_test.cpp class_scores_test.cpp compare_test.cpp inputs_test.cpp load_test.cpp
  DEPENDS tideline_api tideline_choose tideline_load tideline_zoo onnx_proto nlohmann_json::nlohmann_json)
