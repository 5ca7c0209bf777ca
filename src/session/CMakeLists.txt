# What a program does with a model and a cluster: load, measure, plan, run, compare. No options, no printing, no exit codes.
tideline_library(session ONCE
  SOURCES advice.cpp ask_plan.cpp choose.cpp compare.cpp cut_costs.cpp deployment.cpp exit_curve.cpp exit_gates.cpp gated_exits.cpp read_inputs.cpp filter_model.cpp inputs.cpp live_input.cpp load.cpp local_blocks.cpp op_cuts.cpp plan_figures.cpp plan_inputs.cpp run.cpp sample_picture.cpp saved_answers.cpp source.cpp statistics.cpp stream.cpp strip_model.cpp text_reader.cpp tile_offer.cpp tile_shape.cpp tiled_model.cpp unsplit.cpp
          vary.cpp verdict.cpp answer_checks.cpp answer_json.cpp choose_table.cpp plan_json.cpp plan_words.cpp event_teller.cpp gate_counts.cpp gated_reference.cpp gated_requests.cpp result_origin.cpp source_gates.cpp measure_model.cpp measured_load.cpp model_files.cpp node_caches.cpp site_profiles.cpp correction.cpp host_now.cpp
          change_points.cpp deadline_run.cpp link_watch.cpp
  DEPENDS tideline_base tideline_camera tideline_platform tideline_tensor tideline_codec tideline_image tideline_input tideline_output tideline_model tideline_engine tideline_cluster
          tideline_transport tideline_profile tideline_measure tideline_cost tideline_plan tideline_planner tideline_tiles tideline_client
          tideline_report tideline_answers tideline_gates
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(session_test SOURCES advice_test.cpp ask_plan_test.cpp answer_checks_test.cpp answer_json_test.cpp change_points_test.cpp compare_test.cpp exit_curve_test.cpp inputs_test.cpp load_test.cpp plan_figures_test.cpp saved_answers_test.cpp source_gates_test.cpp stream_test.cpp text_reader_test.cpp tile_offer_test.cpp vary_test.cpp host_now_test.cpp
              DEPENDS tideline_session tideline_zoo onnx_proto nlohmann_json::nlohmann_json)
