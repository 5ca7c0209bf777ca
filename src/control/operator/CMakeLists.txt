# `operator`: fleets from Kubernetes resources, each led by one of several coordinators.
tideline_library(operator ONCE
  SOURCES api_state.cpp demand_metrics.cpp fleet_operator.cpp fleet_worker.cpp model_store.cpp pod_cluster.cpp reconciler.cpp
          resource_marks.cpp resource_spec.cpp resource_status.cpp status_writer.cpp
  DEPENDS tideline_kube tideline_coordinator tideline_fleet tideline_cluster tideline_metrics tideline_platform tideline_base
  PRIVATE tideline_dashboard tideline_http_client tideline_hub tideline_sinks fmt::fmt)
tideline_test(operator_test SOURCES operator_test.cpp DEPENDS tideline_operator tideline_http)
