tideline_library(cost SOURCES cost.cpp bill.cpp node_speeds.cpp DEPENDS tideline_base tideline_cluster tideline_plan tideline_profile)
tideline_test(cost_test SOURCES cost_test.cpp bill_test.cpp node_speeds_test.cpp DEPENDS tideline_cost)
