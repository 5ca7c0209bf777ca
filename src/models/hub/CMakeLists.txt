# Models named hf:OWNER/NAME: downloads from the model hub, and their cache.
tideline_library(hub ONCE
  SOURCES cache.cpp client.cpp listing.cpp reference.cpp resolve.cpp
  DEPENDS tideline_base tideline_http_client tideline_model tideline_platform
  PRIVATE OpenSSL::Crypto fmt::fmt nlohmann_json::nlohmann_json)
