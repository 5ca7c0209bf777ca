# From results to events, and what a node needs to build them.
tideline_library(events
  SOURCES decode_result.cpp event_publisher.cpp event_publisher_alarms.cpp event_publisher_reconfigure.cpp
          hosted_budget.cpp make_event.cpp pending_drops.cpp
          measured_agreement.cpp model_signature.cpp result_details.cpp saved_answers.cpp stored_result.cpp stream_format.cpp task_program.cpp
  DEPENDS tideline_base tideline_camera tideline_choose tideline_client tideline_dispatch tideline_executors tideline_image tideline_input
          tideline_load tideline_output tideline_pipeline tideline_platform tideline_results tideline_sinks
          tideline_alarms tideline_tensor tideline_tracking tideline_wire
  PRIVATE tideline_budget tideline_multiview fmt::fmt nlohmann_json::nlohmann_json)
tideline_proto(events task)
tideline_test(events_test
  SOURCES decode_result_test.cpp event_publisher_test.cpp named_values_test.cpp pending_drops_test.cpp
          saved_answers_test.cpp task_program_test.cpp
  DEPENDS tideline_events tideline_zoo onnx_proto nlohmann_json::nlohmann_json)
