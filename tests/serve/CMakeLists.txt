# `serve` with Triton's client. kserve_test.py belongs to `make test-full`.
tideline_python_test(serve_test serve_test.py LABEL e2e sanitize QUICK REST_CLASSES Local)
tideline_python_test(serve_triton_repository_test triton_repository_test.py LABEL e2e sanitize)
tideline_python_test(serve_init_test init_test.py)
tideline_python_test(serve_onnx_nodes_test onnx_nodes_test.py)
tideline_python_test(serve_cluster_test cluster_test.py)
tideline_python_test(chaos_serve ../chaos/serve_chaos.py LABEL e2e sanitize)
