# A fleet of 10 gateways and 100 tasks, with limits on counts.
tideline_python_test(scale_test scale_test.py)
