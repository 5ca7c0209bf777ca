# HTTP for recorders, pages and scripts: the server, its authentication and HTTPS, forms, and DeepStack's interface.
tideline_library(http
  SOURCES admission.cpp authenticator.cpp beast_server.cpp credential.cpp deepstack.cpp feed.cpp form.cpp generated_key.cpp
          host_guard.cpp new_login.cpp password_checker.cpp protection.cpp server_certificate.cpp shares.cpp stream.cpp
          watched_files.cpp
  DEPENDS tideline_base tideline_platform tideline_results
  PRIVATE tideline_authority tideline_trust OpenSSL::SSL libcrypt beast fmt::fmt nlohmann_json::nlohmann_json Threads::Threads)
# Their headers take seconds to compile, which nobody should wait for who changes another file.
set_source_files_properties(beast_server.cpp stream.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
tideline_test(http_test
  SOURCES deepstack_test.cpp form_test.cpp server_test.cpp security_test.cpp
  DEPENDS tideline_http tideline_platform nlohmann_json::nlohmann_json fmt::fmt)
