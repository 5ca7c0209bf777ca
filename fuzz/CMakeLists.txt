# tideline_fuzz(NAME SOURCES... DEPENDS...): one libFuzzer target. It starts from seeds/NAME/ and is run by `make fuzz` as
#   build/fuzz/bin/NAME_fuzz -max_total_time=60 build/fuzz/corpus/NAME fuzz/seeds/NAME
# (the first folder takes what it finds, the second is only read).
function(tideline_fuzz name)
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPENDS" ${ARGN})
  add_executable(${name}_fuzz ${ARG_SOURCES})
  target_link_libraries(${name}_fuzz PRIVATE tideline_flags ${ARG_DEPENDS})
  target_link_options(${name}_fuzz PRIVATE -fsanitize=fuzzer)
endfunction()

# Everything that reads bytes from outside, one line each.
tideline_fuzz(image SOURCES image_fuzz.cpp DEPENDS tideline_camera tideline_image tideline_input)
tideline_fuzz(labels SOURCES labels_fuzz.cpp DEPENDS tideline_output)
tideline_fuzz(output SOURCES output_fuzz.cpp DEPENDS tideline_output)
tideline_fuzz(reading SOURCES reading_fuzz.cpp DEPENDS tideline_autoconfig nlohmann_json::nlohmann_json)
tideline_fuzz(hub SOURCES hub_fuzz.cpp DEPENDS tideline_hub)
tideline_fuzz(npy SOURCES npy_fuzz.cpp DEPENDS tideline_tensor)
tideline_fuzz(safetensors SOURCES safetensors_fuzz.cpp DEPENDS tideline_tensor)
tideline_fuzz(idx SOURCES idx_fuzz.cpp DEPENDS tideline_data)
tideline_fuzz(yaml SOURCES yaml_fuzz.cpp DEPENDS tideline_model tideline_cluster tideline_streams)
tideline_fuzz(frame SOURCES frame_fuzz.cpp DEPENDS tideline_transport)
tideline_fuzz(codec SOURCES codec_fuzz.cpp DEPENDS tideline_codec)
tideline_fuzz(handshake SOURCES handshake_fuzz.cpp DEPENDS tideline_transport)

tideline_fuzz(compress SOURCES compress_fuzz.cpp DEPENDS tideline_train_compress)
# Writes seeds/compress anew.
add_executable(write_compress_seeds EXCLUDE_FROM_ALL write_compress_seeds.cpp)
target_link_libraries(write_compress_seeds PRIVATE tideline_flags tideline_train_compress)

# Writes seeds/frame, seeds/handshake and seeds/codec anew: one file per message or codec.
add_executable(write_wire_seeds EXCLUDE_FROM_ALL write_wire_seeds.cpp)
target_link_libraries(write_wire_seeds PRIVATE tideline_flags tideline_wire)
tideline_fuzz(train SOURCES train_fuzz.cpp DEPENDS tideline_train_graph)
tideline_fuzz(onnx SOURCES onnx_fuzz.cpp DEPENDS tideline_model)
tideline_fuzz(segment SOURCES segment_fuzz.cpp DEPENDS tideline_model)
tideline_fuzz(plan SOURCES plan_fuzz.cpp DEPENDS tideline_planner)
tideline_fuzz(schedule SOURCES schedule_fuzz.cpp DEPENDS tideline_schedule_extended tideline_schedule_queueing tideline_schedule_online)
tideline_fuzz(fleet SOURCES fleet_fuzz.cpp DEPENDS tideline_fleet)
tideline_fuzz(camera_load SOURCES camera_load_fuzz.cpp DEPENDS tideline_tasks)
tideline_fuzz(trace SOURCES trace_fuzz.cpp DEPENDS tideline_local)
tideline_fuzz(job SOURCES job_fuzz.cpp DEPENDS tideline_train_job tideline_train_report)
tideline_fuzz(train_wire SOURCES train_wire_fuzz.cpp DEPENDS tideline_train_run)
tideline_fuzz(train_state SOURCES train_state_fuzz.cpp DEPENDS tideline_train_strategy)
tideline_fuzz(train_worker SOURCES train_worker_fuzz.cpp DEPENDS tideline_train_run)
# Writes seeds/train_state and seeds/train_worker anew.
add_executable(write_train_seeds EXCLUDE_FROM_ALL write_train_seeds.cpp)
target_link_libraries(write_train_seeds PRIVATE tideline_flags tideline_train_server fmt::fmt)
tideline_fuzz(control SOURCES control_fuzz.cpp DEPENDS tideline_coordinator)
tideline_fuzz(frames SOURCES frames_fuzz.cpp DEPENDS tideline_camera)
tideline_fuzz(form SOURCES form_fuzz.cpp DEPENDS tideline_http)
tideline_fuzz(http SOURCES http_fuzz.cpp DEPENDS tideline_http)
tideline_fuzz(stream_list SOURCES stream_list_fuzz.cpp DEPENDS tideline_wire)
tideline_fuzz(signature SOURCES signature_fuzz.cpp DEPENDS tideline_events)
tideline_fuzz(camera SOURCES camera_fuzz.cpp DEPENDS tideline_camera)
