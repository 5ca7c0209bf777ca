# Builds a task's executors for any route.
tideline_library(deploy
  SOURCES cut_room.cpp first_stage.cpp kept_request.cpp loss_check.cpp model_executor.cpp route_keeper.cpp stream_budget.cpp
          stream_program.cpp stream_routes.cpp task_host.cpp scene_recorder.cpp server_reference.cpp
  DEPENDS tideline_adapt tideline_choose tideline_client tideline_executors tideline_gating tideline_load tideline_pipeline
          tideline_budget tideline_cascade tideline_events tideline_health tideline_multiview tideline_task
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(loss_check_test SOURCES first_stage_test.cpp loss_check_test.cpp DEPENDS tideline_deploy tideline_zoo)
