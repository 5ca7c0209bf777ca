tideline_library(image LOOPS
  SOURCES decode.cpp draw.cpp encode.cpp exif.cpp jpeg.cpp letters.cpp png.cpp resample.cpp resize.cpp stored_png.cpp
  DEPENDS tideline_base tideline_platform
  PRIVATE JPEG::JPEG PNG::PNG exif ZLIB::ZLIB)
# The font is part of the program, so that letters need no file where it runs. The compiler's cache leaves out what includes a file
# in this way.
find_file(TIDELINE_FONT DejaVuSans-Bold.ttf PATHS /usr/share/fonts/truetype/dejavu /usr/share/fonts/TTF /usr/share/fonts/dejavu
          NO_DEFAULT_PATH REQUIRED)
set_source_files_properties(letters.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON OBJECT_DEPENDS "${TIDELINE_FONT}"
                            COMPILE_DEFINITIONS "TIDELINE_FONT=\"${TIDELINE_FONT}\"")
tideline_test(image_test SOURCES draw_test.cpp encode_test.cpp exif_test.cpp image_test.cpp resample_test.cpp
              DEPENDS tideline_image tideline_platform turbojpeg)
