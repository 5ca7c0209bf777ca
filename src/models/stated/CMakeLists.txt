# What a model's files state about it: the metadata of the ONNX file, and the files of a model hub beside it.
tideline_library(stated ONCE
  SOURCES hub_files.cpp hub_preparation.cpp python_text.cpp rfdetr_metadata.cpp stated_input.cpp stated_model.cpp
  DEPENDS tideline_base tideline_input tideline_model
  PRIVATE tideline_output tideline_platform tideline_yaml_edit fmt::fmt nlohmann_json::nlohmann_json)
