tideline_library(authority ONCE
  SOURCES authority.cpp folder.cpp https_certificate.cpp issuer.cpp issuer_address.cpp issuer_connection.cpp join.cpp
          ledger.cpp own_authority.cpp protocol.cpp renewal.cpp renewer.cpp signing.cpp succession.cpp token.cpp
  DEPENDS tideline_base tideline_platform tideline_transport tideline_trust
  PRIVATE tideline_sqlite fmt::fmt nlohmann_json::nlohmann_json)
