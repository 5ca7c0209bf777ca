tideline_library(cluster SOURCES cluster.cpp monthly_budget.cpp routes.cpp write_cluster.cpp DEPENDS tideline_base tideline_platform)
tideline_test(cluster_test SOURCES cluster_test.cpp graph_test.cpp routes_test.cpp DEPENDS tideline_cluster)
