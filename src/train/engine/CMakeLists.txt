# Reading a graph and writing its weights need no libtorch, and are fuzzed without it.
tideline_library(train_graph
  SOURCES net_graph.cpp weights_file.cpp
  DEPENDS tideline_base
  PRIVATE tideline_model fmt::fmt onnx_proto)
if(NOT TIDELINE_TRAIN)
  return()
endif()
# Torch's headers take half a minute to compile: these sources, in one batch of their own, and one test include them.
tideline_library(train_engine
  SOURCES algebra.cpp layout_operators.cpp net.cpp operators.cpp step_operators.cpp
  DEPENDS tideline_base tideline_tensor tideline_train_graph
  PRIVATE fmt::fmt torch)
tideline_includes_torch(tideline_train_engine)
# As one test: each start loads libtorch for half a second.
tideline_test(train_engine_test WHOLE REST SOURCES gradients_test.cpp net_test.cpp
              DEPENDS tideline_train_engine tideline_data tideline_engine tideline_model tideline_zoo onnx_proto torch)
if(TIDELINE_TESTS)
  tideline_includes_torch(train_engine_test)
  set_source_files_properties(gradients_test.cpp net_test.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
endif()
