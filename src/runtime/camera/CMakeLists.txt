# Pictures of cameras; what links FFmpeg's libraries is a program of its own (apps/tideline-camera).
tideline_library(camera
  SOURCES camera.cpp camera_link.cpp camera_moment.cpp first_frame.cpp frame_cutter.cpp frame_format.cpp frame_rules.cpp frame_scale.cpp
          frame_video.cpp coder_process.cpp known_keys.cpp scaled_video.cpp
          picture_head.cpp program.cpp sound_block.cpp video_decoder.cpp video_group.cpp video_piece.cpp video_sample.cpp
  DEPENDS tideline_base tideline_codec tideline_endpoints tideline_input tideline_platform
  PRIVATE tideline_image tideline_tensor fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(camera_test SOURCES camera_moment_test.cpp frame_cutter_test.cpp frame_scale_test.cpp frame_video_test.cpp
              health_test.cpp rules_test.cpp
              DEPENDS tideline_camera tideline_image tideline_tensor turbojpeg fmt::fmt)
if(TIDELINE_CAMERAS)
  tideline_test(camera_reading_test LABEL e2e SOURCES http_reading_test.cpp reading_test.cpp rtsp_reading_test.cpp video_reading_test.cpp
                scaled_video_test.cpp
                DEPENDS tideline_camera tideline_image tideline_platform turbojpeg)
  if(TIDELINE_TESTS)
    target_compile_definitions(camera_reading_test PRIVATE "TIDELINE_TEST_DEVICE=\"$<TARGET_FILE:v4l2_device>\"")
    add_dependencies(camera_reading_test tideline-camera v4l2_device)
  endif()
endif()
