# The README and the tutorials, run as written.
if(TIDELINE_CAMERAS)
  tideline_python_test(guides_test guides_test.py QUICK)
endif()
