# The README and the tutorials, run as written, and the output that pages show.
if(TIDELINE_CAMERAS)
  tideline_python_test(guides_test guides_test.py QUICK REST_CLASSES Openings SharedServer)
endif()
