# A model with its gates under any plan, as one executor.
tideline_library(deploy
  SOURCES model_executor.cpp
  DEPENDS tideline_adapt tideline_choose tideline_client tideline_executors tideline_gating tideline_load tideline_pipeline
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json)
