# What the methods share; each folder below is a library of its own.
tideline_library(compress ONCE
  SOURCES constants.cpp graph_edit.cpp layers.cpp method.cpp node_writer.cpp normalise.cpp observe.cpp opset.cpp packed.cpp
  DEPENDS tideline_base tideline_engine tideline_load tideline_model tideline_tensor onnx_proto
  PRIVATE fmt::fmt)
tideline_test(compress_graph_test
  SOURCES normalise_test.cpp packed_test.cpp
  DEPENDS tideline_compress)
add_subdirectory(algebra)
add_subdirectory(int8)
add_subdirectory(bottleneck)
add_subdirectory(run)
