# The calling end of a cluster: needs no engine.
tideline_library(client
  SOURCES absent.cpp client.cpp control_link.cpp divided_file.cpp install.cpp link_speed.cpp model_fetch.cpp peer.cpp prepare.cpp private_line.cpp reach.cpp report.cpp reservation.cpp run_line.cpp segment_upload.cpp shared_results.cpp stage_cache.cpp upload_window.cpp uploads.cpp
  DEPENDS tideline_cluster tideline_codec tideline_gates tideline_model tideline_plan tideline_transport tideline_wire tideline_base Threads::Threads)
tideline_test(client_test SOURCES fork_test.cpp upload_window_test.cpp DEPENDS tideline_client)
