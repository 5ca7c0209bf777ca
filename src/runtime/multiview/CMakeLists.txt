# Several devices that answer one question together.
tideline_library(multiview
  SOURCES absent_devices.cpp copy_model.cpp group_answers.cpp group_executor.cpp group_from_here.cpp group_model.cpp group_part.cpp group_parts.cpp group_program.cpp group_reference.cpp group_result.cpp joined_group.cpp moments.cpp picture_copy.cpp zero_features.cpp
  DEPENDS tideline_base tideline_camera tideline_codec tideline_platform tideline_tensor tideline_input tideline_model tideline_engine tideline_cluster tideline_plan tideline_transport tideline_client
          tideline_load tideline_choose tideline_executors tideline_pipeline tideline_data tideline_evaluate
  PRIVATE onnx_proto fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(together_test SOURCES group_executor_test.cpp group_parts_test.cpp joined_group_test.cpp DEPENDS tideline_multiview tideline_node tideline_zoo onnx_proto)
