# Sound and recurrent state.
tideline_test(state_test SOURCES state_test.cpp DEPENDS tideline_api)
if(TIDELINE_CAMERAS)
  tideline_python_test(sound_cli_test sound_test.py)
endif()
