# home_assistant_test.py and systemd_test.py need downloads, so `make test-full` runs them.
tideline_python_test(readiness_test readiness_test.py)
