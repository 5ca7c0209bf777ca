# real_hub_test.py needs the network and belongs to `make test-full`.
tideline_python_test(hub_test hub_test.py)
tideline_python_test(node_fetch_test node_fetch_test.py)
