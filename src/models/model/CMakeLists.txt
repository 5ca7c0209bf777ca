tideline_library(model
  SOURCES chain.cpp declarations.cpp exit_rule.cpp exits.cpp file_facts.cpp find_label.cpp fix_inputs.cpp fixed_filter.cpp flops.cpp fold_shapes.cpp gate_section.cpp graph_build.cpp graph_check.cpp hub_origin.cpp inner_cuts.cpp layout_anchor.cpp logits.cpp onnx_nodes.cpp model.cpp model_config.cpp newest_opset.cpp noise_op.cpp onnx_file.cpp
          onnx_write.cpp op_node.cpp op_pieces.cpp order.cpp outline.cpp own_label.cpp quantised_groups.cpp random_ops.cpp ranking_blocks.cpp resized_model.cpp segment.cpp segment_header.cpp sign_anchor.cpp state_section.cpp stored_tensors.cpp weight_file.cpp weight_ranges.cpp weights.cpp wire_scan.cpp
          declared_sizes.cpp graph_hash.cpp model_copy.cpp open_chain.cpp subnormal_weights.cpp
  DEPENDS tideline_base tideline_tensor tideline_input tideline_noise tideline_output tideline_platform tideline_signal
  PRIVATE onnx_proto nlohmann_json::nlohmann_json)
if(TIDELINE_TESTS)
  # ONNX's own checker and shape inference: an oracle for the tests, not needed by the product.
  find_library(ONNX_LIBRARY onnx REQUIRED)
  tideline_test(model_test
    SOURCES model_test.cpp model_config_test.cpp external_data_test.cpp chain_test.cpp exit_rule_test.cpp exits_test.cpp flops_test.cpp fold_shapes_test.cpp gate_section_test.cpp layout_anchor_test.cpp logits_test.cpp random_ops_test.cpp
            segment_test.cpp weight_file_test.cpp
    DEPENDS tideline_model tideline_platform onnx_proto "${ONNX_LIBRARY}")
endif()
