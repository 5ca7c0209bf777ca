# A program of its own: what a library of libtorch's size does to start, memory and signals stays out of `tideline`.
if(NOT TIDELINE_TRAIN)
  return()
endif()
add_executable(tideline-train
  main.cpp cmd_run_training.cpp cmd_worker.cpp
  cmd_privacy_training.cpp ../tideline/privacy/privacy_command.cpp
  cmd_compress_training.cpp ../tideline/compress/compress_command.cpp ../tideline/compress/compress_report.cpp)
target_link_libraries(tideline-train PRIVATE
  tideline_cli tideline_base tideline_platform tideline_report tideline_train_report tideline_train_session tideline_transport
  tideline_authority tideline_compress_all tideline_train_tune tideline_train_leakage tideline_choose
  CLI11::CLI11 nlohmann_json::nlohmann_json fmt::fmt)
tideline_runs_once(tideline-train)
tideline_use_unity(tideline-train)
