# /metrics of a fleet and its nodes.
tideline_python_test(metrics_cli_test fleet_metrics_test.py)
