tideline_library(planner
  SOURCES deadline_map.cpp exits.cpp parameter.cpp planners.cpp question.cpp route_candidates.cpp scenarios.cpp scenarios_model.cpp
          scenarios_table.cpp
          table.cpp table_planners.cpp table_walks.cpp ties.cpp walk.cpp what_if.cpp why_not.cpp search/exhaustive.cpp
          search/fewer_codecs.cpp
          search/graph_exits.cpp search/graph_parts.cpp search/graph_period.cpp search/graph_reduce.cpp search/graph_routes.cpp
          search/graph_sums.cpp search/graph_walks.cpp search/label_loads.cpp search/labels.cpp search/max_flow.cpp
          search/min_cut.cpp search/model_walks.cpp search/native.cpp search/pairs.cpp search/pipeline.cpp search/problem.cpp
          search/route.cpp search/segments.cpp search/walk_problem.cpp search/walk_referee.cpp search/walks.cpp
          search/papers/aaiot.cpp search/papers/edgent.cpp
  DEPENDS tideline_base tideline_platform tideline_cluster tideline_cost tideline_plan
  PRIVATE nlohmann_json::nlohmann_json)
tideline_test(planner_test SOURCES parameter_test.cpp table_test.cpp walk_test.cpp ties_test.cpp DEPENDS tideline_planner)
