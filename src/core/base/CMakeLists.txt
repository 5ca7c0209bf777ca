tideline_library(base
  SOURCES address.cpp address_parts.cpp base64.cpp characters.cpp check.cpp csv_cells.cpp device.cpp encoding.cpp error_json.cpp error_kinds.cpp file_text.cpp frozen_costs.cpp guard.cpp hash.cpp json.cpp log.cpp log_level.cpp memory_budget.cpp name.cpp quantities.cpp result.cpp statistics.cpp suggest.cpp text.cpp units.cpp yaml.cpp
  DEPENDS fmt::fmt
  PRIVATE OpenSSL::Crypto yaml-cpp nlohmann_json::nlohmann_json spdlog::spdlog utfcpp)
tideline_test(base_test SOURCES address_parts_test.cpp base64_test.cpp base_test.cpp device_test.cpp errors_test.cpp file_text_test.cpp helpers_test.cpp json_limit_test.cpp retry_test.cpp text_test.cpp DEPENDS tideline_base nlohmann_json::nlohmann_json)
