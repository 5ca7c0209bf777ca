# HTTP for recorders, pages and scripts: the server, forms, and DeepStack's interface.
tideline_library(http ONCE
  SOURCES beast_server.cpp deepstack.cpp feed.cpp form.cpp security.cpp
  DEPENDS tideline_base tideline_platform tideline_results
  PRIVATE beast fmt::fmt nlohmann_json::nlohmann_json Threads::Threads)
# Its headers take seconds to compile, which nobody should wait for who changes another file.
set_source_files_properties(beast_server.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
tideline_test(http_test SOURCES deepstack_test.cpp form_test.cpp server_test.cpp
              DEPENDS tideline_http tideline_platform nlohmann_json::nlohmann_json)
