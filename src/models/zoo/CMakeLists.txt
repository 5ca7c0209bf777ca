tideline_library(zoo
  SOURCES zoo.cpp onnx_builder.cpp weights.cpp alexnet.cpp branchy_alexnet.cpp branchy_lenet.cpp ddnn.cpp inception.cpp lenet.cpp mobilenet.cpp resnet.cpp shufflenet.cpp
          squeezenet.cpp vgg.cpp xception.cpp yolo.cpp ds_cnn.cpp series.cpp tonic.cpp trained.cpp
  DEPENDS tideline_tensor
  PRIVATE tideline_model onnx_proto)
if(TIDELINE_TESTS)
  # ONNX's own checker and shape inference: an oracle for the tests, not needed by the product.
  find_library(ONNX_LIBRARY onnx REQUIRED)
  tideline_test(zoo_test SOURCES zoo_test.cpp DEPENDS tideline_zoo onnx_proto "${ONNX_LIBRARY}")
endif()
