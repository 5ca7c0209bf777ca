# A program of its own: FFmpeg's libraries, and what strangers send them, stay out of `tideline`.
if(NOT TIDELINE_CAMERAS)
  return()
endif()
add_executable(tideline-camera changed_blocks.cpp decode.cpp demuxer.cpp display.cpp gop_filter.cpp hand_on.cpp hardware.cpp
  http_camera.cpp main.cpp microphone.cpp orders.cpp packet_copy.cpp picture.cpp rtsp_replies.cpp session.cpp sound_track.cpp sound_writer.cpp
  ffmpeg_tls.cpp key_check.cpp scaled_coder.cpp stream.cpp teller.cpp trouble.cpp yuv_input.cpp)
target_link_libraries(tideline-camera PRIVATE
  tideline_flags tideline_base tideline_camera tideline_image tideline_input tideline_http_client ffmpeg fmt::fmt OpenSSL::Crypto)
target_link_options(tideline-camera PRIVATE LINKER:--export-dynamic-symbol=gnutls_handshake)  # see ffmpeg_tls.h
tideline_use_precompiled(tideline-camera tideline_pch)
tideline_use_unity(tideline-camera)
target_link_libraries(tideline-camera PRIVATE tideline_version)
