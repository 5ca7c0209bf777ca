# Tensors and their files: shared by everything that needs no ONNX model.
tideline_library(tensor LOOPS
  SOURCES tensor.cpp convert.cpp npy.cpp npy_strings.cpp safetensors.cpp strings.cpp
  DEPENDS tideline_base
  PRIVATE nlohmann_json::nlohmann_json)
tideline_test(tensor_test SOURCES convert_test.cpp half_test.cpp npy_test.cpp safetensors_test.cpp strings_test.cpp
              DEPENDS tideline_tensor)
tideline_test(out_of_memory_test SOURCES out_of_memory_test.cpp DEPENDS tideline_codec tideline_output tideline_data)
tideline_replaces_new(out_of_memory_test)
