# How a tensor is written on a link.
tideline_library(codec
  SOURCES code_stream.cpp codec.cpp encode.cpp decode.cpp jpeg_body.cpp kernels.cpp packet_run.cpp range_body.cpp
  DEPENDS tideline_base tideline_tensor
  PRIVATE tideline_image lz4 zstd)
# What vectorises the loops, whatever else the build optimises; no runtime of OpenMP.
set_source_files_properties(kernels.cpp PROPERTIES COMPILE_OPTIONS "-fopenmp-simd;$<$<CXX_COMPILER_ID:Clang>:-Wno-pass-failed>" SKIP_PRECOMPILE_HEADERS ON)
tideline_test(codec_test SOURCES code_stream_test.cpp codec_test.cpp jpeg_body_test.cpp kernels_test.cpp range_body_test.cpp
  DEPENDS tideline_codec tideline_image rapidcheck)
