# Two implementations must agree.
# The tests of planners have a namespace each: every one has its own generator of problems.
tideline_test(agree_planners LABEL agree DEPENDS tideline_planner
              SOURCES table_planners_test.cpp table_walks_test.cpp graph_walks_test.cpp graph_period_test.cpp model_questions_test.cpp
                      deadline_map_test.cpp exits_test.cpp gated_plans_test.cpp model_planners_test.cpp plan_relations_test.cpp
                      route_planners_test.cpp what_if_test.cpp)

find_library(ONNX_LIBRARY onnx REQUIRED)
tideline_test(agree_models LABEL agree
  SOURCES op_cuts_test.cpp model_counts_test.cpp compact_networks_test.cpp
  DEPENDS tideline_model tideline_api tideline_zoo onnx_proto "${ONNX_LIBRARY}" tideline_compress)

tideline_python_test(current_onnx_test current_onnx_test.py LABEL agree)

# A model in pieces answers what the whole model answers.
tideline_test(agree_split LABEL agree
              SOURCES split_exits_test.cpp split_ocr_test.cpp split_output_test.cpp split_testdata_test.cpp split_zoo_test.cpp
                      split_support.cpp
              DEPENDS tideline_engine tideline_image tideline_input tideline_output tideline_platform tideline_api tideline_zoo
                      onnx_proto "${ONNX_LIBRARY}")
# The same on pictures and over nodes. Its reference is ONNX Runtime itself, in a process of its own.
tideline_test(agree_pictures LABEL agree SOURCES split_pictures_test.cpp
              DEPENDS tideline_client tideline_engine tideline_input tideline_node tideline_platform tideline_api onnx_proto
                      onnxruntime turbojpeg)

# Who is let in on a site, against a referee that knows nothing of the planner.
# Variants of a model: plans against exhaustive search, the controller, admission, and the formats that name them.
tideline_test(agree_fleets LABEL agree
  SOURCES fleet_admission_test.cpp fleet_busy_sites_test.cpp fleet_relations_test.cpp fleet_referee.cpp fleet_site.cpp
          variant_fleets_test.cpp variant_formats_test.cpp variant_plans_test.cpp fleet_splitting_test.cpp busy_server.cpp
  DEPENDS tideline_fleet tideline_adapt tideline_model tideline_planner tideline_wire)

# The gradients of structured layers against differences.
if(TIDELINE_TRAIN)
  tideline_test(agree_structured LABEL agree REST SOURCES structured_gradients_test.cpp
                DEPENDS tideline_compress_structured tideline_train_engine tideline_zoo)
endif()
