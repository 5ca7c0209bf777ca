# A model divided for two-party inference, and the files in which its owner hands out the two parts.
tideline_library(private_model ONCE
  SOURCES party_memory.cpp private_files.cpp split.cpp stored_constants.cpp
  DEPENDS tideline_base tideline_engine tideline_load tideline_model tideline_tensor tideline_twoparty
  PRIVATE fmt::fmt onnx_proto)
