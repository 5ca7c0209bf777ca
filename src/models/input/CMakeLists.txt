# How the input arrives, and the blocks in front of a model that turn a camera's bytes into it; needs no inference engine.
tideline_library(input LOOPS
  SOURCES input_section.cpp input_steps.cpp normalisation.cpp picture_batch.cpp picture_files.cpp
  DEPENDS tideline_base tideline_image tideline_tensor
  PRIVATE tideline_platform nlohmann_json::nlohmann_json)
tideline_test(input_test SOURCES input_steps_test.cpp picture_files_test.cpp DEPENDS tideline_input tideline_image tideline_platform)
