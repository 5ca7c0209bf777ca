# What a model.yaml would say, found in the model itself: its file, the files beside it, and what it answers when it runs once.
tideline_library(autoconfig ONCE
  SOURCES aspect_ratio.cpp box_fit.cpp box_layouts.cpp clues.cpp first_run.cpp known_inputs.cpp
          known_labels.cpp label_guess.cpp model_yaml.cpp output_guess.cpp output_roles.cpp preparation.cpp
          reading.cpp signal_guess.cpp signatures.cpp trial_outputs.cpp
  DEPENDS tideline_base tideline_tensor tideline_platform tideline_input tideline_output tideline_model tideline_engine tideline_stated
  PRIVATE tideline_image tideline_load tideline_series fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(reading_test SOURCES certainty_test.cpp reading_test.cpp signatures_test.cpp DEPENDS tideline_autoconfig tideline_image onnx_proto)
