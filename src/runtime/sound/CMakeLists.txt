# Sound as a feed of windows.
tideline_library(sound
  SOURCES shared_sound.cpp sound_feed.cpp sound_input.cpp
  DEPENDS tideline_base tideline_camera tideline_load tideline_pipeline tideline_platform tideline_series tideline_signal
  PRIVATE fmt::fmt)
