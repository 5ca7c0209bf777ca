# Typed results, and their JSON.
tideline_library(results
  SOURCES model_result.cpp result_json.cpp
  DEPENDS tideline_base tideline_client tideline_tensor
  PRIVATE nlohmann_json::nlohmann_json)
