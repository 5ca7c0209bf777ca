# Noise at the cut on real nodes, judged by NumPy and by the bytes that servers receive.
if(TIDELINE_TRAIN)
  tideline_python_test(noise_cut_test noise_test.py)
endif()
if(TIDELINE_CAMERAS)
  tideline_python_test(source_policy_test source_policy_test.py)
endif()
