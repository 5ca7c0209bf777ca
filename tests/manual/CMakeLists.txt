# The HTML manual of `make docs`.
tideline_python_test(manual_test manual_test.py LABEL lint)
