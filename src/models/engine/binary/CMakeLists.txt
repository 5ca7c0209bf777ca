# Binary layers: popcount kernels, and the rewrite that finds such layers in a standard graph.
tideline_library(engine_binary LOOPS
  SOURCES binary_layer.cpp graph_rewriter.cpp popcount.cpp rewrite.cpp
  DEPENDS tideline_base tideline_tensor tideline_model
  PRIVATE fmt::fmt onnx_proto)
# A layer that is cut before its scale or shift must give the same bits as the whole, so no fused multiply-add.
target_compile_options(tideline_engine_binary PRIVATE -ffp-contract=off)
# With the precompiled header, which is built at -O2, GCC 12 does not vectorise the packing loop.
set_target_properties(tideline_engine_binary PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)
tideline_test(binary_layer_test SOURCES binary_layer_test.cpp DEPENDS tideline_engine_binary)
