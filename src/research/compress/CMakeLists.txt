# The list of all methods of `compress`; each folder below is a library of its own.
tideline_library(compress_all ONCE
  SOURCES all_methods.cpp
  DEPENDS tideline_compress_run
  PRIVATE tideline_compress_sparse tideline_compress_structured tideline_compress_svd tideline_compress_xnor fmt::fmt)
add_subdirectory(sparse)
add_subdirectory(structured)
add_subdirectory(svd)
add_subdirectory(xnor)
