# Models that fit no single node.
tideline_python_test(large_test large_test.py)
