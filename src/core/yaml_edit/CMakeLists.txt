tideline_library(yaml_edit ONCE SOURCES yaml_edit.cpp DEPENDS tideline_base PRIVATE yaml-cpp fmt::fmt nlohmann_json::nlohmann_json)
tideline_test(yaml_edit_test SOURCES yaml_edit_test.cpp DEPENDS tideline_yaml_edit)
