# Fully connected layers by lookup tables (Q-CNN), and the rewrite that finds such layers in a standard graph.
tideline_library(engine_lookup LOOPS
  SOURCES lookup_layer.cpp rewrite.cpp
  DEPENDS tideline_base tideline_tensor tideline_model
  PRIVATE tideline_engine_binary fmt::fmt onnx_proto)
# The same bits on every processor.
target_compile_options(tideline_engine_lookup PRIVATE -ffp-contract=off)
