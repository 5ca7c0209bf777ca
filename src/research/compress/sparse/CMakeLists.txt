tideline_library(compress_sparse
  SOURCES channel_groups.cpp channel_order.cpp channel_pruning.cpp deep_compression.cpp huffman.cpp prune.cpp sparse_weight.cpp
          weight_pruning.cpp
  DEPENDS tideline_compress tideline_compress_algebra
  PRIVATE fmt::fmt)
tideline_test(compress_sparse_test SOURCES prune_test.cpp sparse_weight_test.cpp DEPENDS tideline_compress_sparse)
