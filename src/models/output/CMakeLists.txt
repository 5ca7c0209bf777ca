# What becomes of a model's output: the blocks behind a model that turn its tensors into an answer; needs no inference engine.
tideline_library(output LOOPS
  SOURCES agreement.cpp box_checks.cpp boxes.cpp ctc.cpp detections.cpp floats.cpp label_items.cpp label_lines.cpp label_table.cpp labels.cpp output_section.cpp output_steps.cpp priors.cpp same_answer.cpp text_boxes.cpp
          drift_checks.cpp result_type.cpp scene_agreement.cpp score_margin.cpp value_section.cpp
  DEPENDS tideline_base tideline_tensor
  PRIVATE nlohmann_json::nlohmann_json)
tideline_test(output_test SOURCES agreement_test.cpp ctc_test.cpp drift_checks_test.cpp labels_test.cpp output_section_test.cpp output_steps_test.cpp exports_test.cpp priors_test.cpp same_answer_test.cpp scene_agreement_test.cpp score_margin_test.cpp text_boxes_test.cpp DEPENDS tideline_output)
