tideline_library(cores SOURCES elastic_session.cpp occupancy.cpp shared_graph.cpp thread_choice.cpp
  DEPENDS tideline_engine tideline_platform PRIVATE fmt::fmt onnx_proto)
tideline_test(cores_test SOURCES elastic_session_test.cpp shared_graph_test.cpp thread_choice_test.cpp DEPENDS tideline_cores onnx_proto)
