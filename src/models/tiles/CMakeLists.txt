# Parts of a network that run piece by piece.
tideline_library(tiles
  SOURCES op_reach.cpp overlaps.cpp picture_part.cpp strip_picture.cpp strips.cpp tile_crew.cpp tiles.cpp tiling.cpp
          receipt.cpp tile_load.cpp tile_scheduler.cpp zero_pad.cpp
  DEPENDS tideline_base tideline_tensor tideline_model
  PRIVATE onnx_proto fmt::fmt)
tideline_test(tiles_test SOURCES borders_test.cpp overlaps_test.cpp strips_test.cpp tile_crew_test.cpp tiles_test.cpp
              tile_scheduler_test.cpp
              DEPENDS tideline_tiles tideline_platform tideline_engine tideline_zoo onnx_proto)
