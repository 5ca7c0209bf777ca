# `tideline detector` with a ZeroMQ client.
tideline_python_test(frigate_detector_test detector_test.py)
